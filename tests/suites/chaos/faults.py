"""The faults: each is chosen by the seed, shows that it hit, and is healed.

A fault is a function of the run that gives whether it hit: whether the process, network or disk was seen to do what the
fault asks of it. A round has every kind once, in an order of its own, and a run has at least one round.
"""

from tests.suites.chaos.canary import CANARY_FAULTS
from tests.suites.chaos.disk_faults import (
    flipped_bit,
    full_disk,
    power_cut,
    power_cut_of_all,
    power_cut_with_dead_node,
    slow_disk,
    torn_tail,
    wiped_controller,
    wiped_node,
)
from tests.suites.chaos.failed_disks import failed_disk, failed_last_disk, failed_metadata_disk
from tests.suites.chaos.internal_topics import below_min_isr
from tests.suites.chaos.moves import moves
from tests.suites.chaos.network_faults import cut_off, cut_one_way, lossy_link, slow_link
from tests.suites.chaos.operator_faults import OPERATOR_FAULTS
from tests.suites.chaos.process_faults import (
    clock_jump,
    kill_all,
    kill_controller,
    kill_follower,
    kill_leader,
    restart_all,
    restart_emptied,
    rolling_restart,
    stop_and_continue,
)
from tests.suites.chaos.silent_faults import SILENT_FAULTS
from tests.suites.chaos.stress_faults import STRESS_FAULTS
from tests.suites.chaos.tiered import STORE_FAULTS

DEAD_NODE = "power cut, one node dies"
KINDS = {
    "kill -9 leader": kill_leader,
    "kill -9 follower": kill_follower,
    "kill -9 controller": kill_controller,
    "kill -9 all": kill_all,
    "SIGSTOP": stop_and_continue,
    "cut both ways": cut_off,
    "cut one way": cut_one_way,
    "rolling restart": rolling_restart,
    "restart all": restart_all,
    "restart emptied": restart_emptied,
    "moves": moves,
    "full disk": full_disk,
    "failed disk": failed_disk,
    "failed last disk": failed_last_disk,
    "failed metadata disk": failed_metadata_disk,
    "wiped controller": wiped_controller,
    "below min ISR": below_min_isr,
    "power cut": power_cut,
    "power cut of all": power_cut_of_all,
    DEAD_NODE: power_cut_with_dead_node,
    **OPERATOR_FAULTS,
    **SILENT_FAULTS,
    **STRESS_FAULTS,
}

# Not in every run: they take long, need more of the system, or take away what must be elsewhere.
MORE_KINDS = {
    "slow link": slow_link,
    "lossy link": lossy_link,
    "slow disk": slow_disk,
    "clock jump": clock_jump,
    "wiped node": wiped_node,
    "torn tail": torn_tail,
    "flipped bit": flipped_bit,
    **CANARY_FAULTS,
    **STORE_FAULTS,
}


def rounds(kinds, dice):
    """Rounds of all kinds without end, each in an order of its own."""
    while True:
        order = list(kinds)
        dice.shuffle(order)
        yield order

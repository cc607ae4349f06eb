"""Commands of the system, and waiting."""

import os
import subprocess
import time


def run(command):
    """Runs a command that must go well; gives its output."""
    done = subprocess.run(command.split() if isinstance(command, str) else command, capture_output=True, text=True)
    if done.returncode != 0:
        raise SystemExit(f"{command}: exit code {done.returncode}\n{done.stderr.strip()}")
    return done.stdout


def java(libraries, name):
    """The command of a program of the folder `java`."""
    here = os.path.dirname(os.path.abspath(__file__))
    classes = run([os.path.join(here, "../../scripts/java-classes"), os.path.join(here, "java", f"{name}.java")]).strip()
    return ["java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", f"{libraries}:{classes}", name]


def wait_until(holds, seconds, pause=0.1):
    """Polls until a condition holds; whether it did in time. Where many share the cores, a second lasts longer."""
    left, since = seconds, time.monotonic()
    while True:
        if holds():
            return True
        if left <= 0:
            return False
        time.sleep(pause)
        now = time.monotonic()
        left, since = left - (now - since) / crowding(), now


def crowding():
    """How many want to run for each core, and one at least."""
    with open("/proc/loadavg") as loadavg:
        running = int(loadavg.read().split()[3].split("/")[0])
    return max(1, running / (os.cpu_count() or 1))

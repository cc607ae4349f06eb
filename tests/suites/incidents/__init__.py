"""Replays public incidents with real clients, and scores whether `logbus health` names their causes.

    tests/suites/incidents/run --broker logbus --only hot_key poison_record
    tests/suites/incidents/run --broker kafka --only slow_disk --hold     # sets it up, and waits for Ctrl-C
    tests/suites/incidents/run --cases DIR                                # the incidents in another folder
    tests/suites/incidents/run --record                                   # also updates README.md and the manual's page
    scripts/python -m tests.suites.incidents.page                         # updates both from the stored results

To add an incident, add a file to `cases` with one subclass of `Incident`. The file's name is the incident's name.
`cases/too_few_consumers.py` is a model for an application, and `cases/frozen_broker.py` for a broker.

1. Tell the story in the class's docstring, and set `title`, `source` and perhaps `fix` for the generated pages.
2. List the `causes` that `health` must name, by finding ID and evidence. Never match on wording.
3. Cause the incident in `set_up`. Create topics and clients through `self.stage`, which cleans up, and records what the
   incident has touched. A finding about anything else is misleading. Use names that no other incident has.
4. Implement `has_effect` and `is_over` from what clients see, and never with logbus. The runner polls both.
5. End the incident in `repair`. The runner calls it unless the command in the finding has ended the incident.
6. List the `brokers` that the incident harms. It then runs alone, and `repair` must leave them healthy. The other
   incidents all run at the same time. One with `broker_configs` gets a cluster of its own.

The run fails if an incident does worse than its file states. By default, its causes must be named on both kinds of
broker. `on_kafka` and `on_logbus` state less, and `ends_with_command` states more. A reason for a group's lag is misleading
unless `causes` or `true_reasons` has it.

The incidents with `is_from_trial` are counted separately in the output of a run, and not towards its goals.

    incident    `Incident`, and the types that describe one
    stage       what an incident can create and inspect
    clients     producers and consumers that run in the background, and record what they see
    site        the cluster, with a proxy for each replication listener and a small disk for each broker
    protocol    the requests that confluent-kafka cannot send
    health      runs `health`, and pastes the command in a finding
    score       the rules of the score
    runner      the steps of a replay
    results     the stored results
    page        generates docs/runbooks/incidents.md, and the scores in README.md
"""

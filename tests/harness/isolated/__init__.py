"""Nodes in network namespaces of their own, with links and disks that can fail. It needs root.

    def scenario(binary: str) -> None:
        with IsolatedCluster(Setting(client_round_trip_ms=80, sasl_ssl=True), logbus=binary) as cluster:
            run(binary, "topics", "list", *cluster.remote_connection())

    call_isolated(scenario, "target/quick/logbus")

To try things by hand: `scripts/python -m tests.harness.isolated --setting rtt=150,sasl-ssl`.

    setting                   the conditions of a network (delay, SASL_SSL, host names, a firewall), and the stresses
    site                      builds the network of a setting, and returns the configs of its nodes and clients
    cluster                   logbus or Apache Kafka on a site
    namespaces                runs a function in new namespaces
    availability              measures the time until writes resume
    network, link             the hosts, and cuts and bad cables between them
    router, firewall          the process that delays and drops packets
    heavy_writes              more waiting writes than a broker has memory for
    saturation                as many writes as a cluster can take
    slow_writes               delays or stalls the writes or syncs of a running node to a directory
    sickness                  a process that is mostly paused, and a link that loses packets
    blocked_connections       a period in which open connections work, but new ones fail
    dns, certificates         a name server, and TLS files for the nodes
    nodes, disks              the nodes of the chaos suite, whose disks can fail
"""

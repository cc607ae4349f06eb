"""Nodes in network namespaces of their own, with links and disks that can fail. The chaos suite runs on them."""

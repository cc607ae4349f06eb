"""OpenSSH and a SOCKS proxy. They are unpacked, not installed, because the package would start a service."""

import subprocess

from .paths import CACHE

PACKAGES = ["openssh-server", "openssh-client", "microsocks", "libwrap0"]
TOOLS = CACHE / "bastion"


def install_tools() -> None:
    if (TOOLS / "usr/sbin/sshd").exists():
        return

    TOOLS.mkdir(parents=True, exist_ok=True)
    subprocess.run(["apt-get", "download", *PACKAGES], check=True, cwd=TOOLS, stdout=subprocess.DEVNULL)
    for package in sorted(TOOLS.glob("*.deb")):
        subprocess.run(["dpkg", "--extract", package, TOOLS], check=True)

"""The credentials of a deployment, and the configs with which its broker and its clients use them."""

import base64
import json
import os
import secrets
import subprocess
import time
from pathlib import Path
from typing import Any

from tests.harness import run
from tests.harness.isolated.certificates import Certificates
from tests.suites.access.hosts import OWNER_ID, PRIVATE, SERVER_ADDRESS, private_file
from tests.suites.access.plans import (
    PASSWORDS,
    SASL,
    Authentication,
    Authorizer,
    Controller,
    Mistake,
    Plan,
    Reach,
    Start,
)

CLIENT_PORT, CONTROLLER_PORT, OPEN_PORT = 9092, 9093, 9094
# `admin` is a super user. `alice` has ACLs.
USERS = ("admin", "alice")
BITNAMI_NODE_USERS = ("user", "controller_user")
MODULES = "org.apache.kafka.common.security"
TOKEN_HANDLER = f"{MODULES}.oauthbearer.OAuthBearerLoginCallbackHandler"
ISSUER = "https://id.example.org"


def base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def token_without_signature(user: str, algorithm: str) -> str:
    now = int(time.time())
    header = {"alg": algorithm, "kid": "key"}
    claims = {"sub": user, "iss": ISSUER, "aud": "kafka", "iat": now, "exp": now + 3600}
    return ".".join(base64url(json.dumps(part).encode()) for part in (header, claims))


def properties_text(configs: dict[str, str]) -> str:
    return "".join(f"{name}={value}\n" for name, value in configs.items())


def bind_host(reach: Reach) -> str:
    return "127.0.0.1" if reach == Reach.LOOPBACK else ""


def advertised_host(reach: Reach) -> str:
    return "127.0.0.1" if reach == Reach.LOOPBACK else SERVER_ADDRESS


class Security:
    def __init__(self, plan: Plan) -> None:
        self.plan = plan
        self.passwords = {user: secrets.token_hex(8) for user in (*USERS, "node", "proxy", "token-key")}
        self.tokens: dict[str, str] = {}
        self.key_stores: dict[str, Path] = {}

        if plan.has_tls:
            self.certificates = Certificates(PRIVATE / "tls", ["IP:127.0.0.1", f"IP:{SERVER_ADDRESS}", "DNS:localhost"])
            self.key_stores = {user: self.certificates.client_key_store(user) for user in USERS}
            for path in (PRIVATE / "tls").iterdir():
                os.chown(path, OWNER_ID, OWNER_ID)
        if plan.authentication == Authentication.OAUTHBEARER:
            self.issue_tokens()

    def issue_tokens(self) -> None:
        key = PRIVATE / "issuer.key"
        run("openssl", "genrsa", "-out", key, "2048")
        modulus = bytes.fromhex(run("openssl", "rsa", "-in", key, "-noout", "-modulus").strip().split("=")[1])
        public = {"kty": "RSA", "kid": "key", "alg": "RS256", "use": "sig", "n": base64url(modulus), "e": "AQAB"}
        private_file("jwks.json", json.dumps({"keys": [public]}))

        for user in USERS:
            text = token_without_signature(user, "RS256")
            signature = subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", key], input=text.encode())
            self.tokens[user] = f"{text}.{base64url(signature)}"
        private_file("signed.token", self.tokens["admin"])
        private_file("unsigned.token", token_without_signature("admin", "none") + ".")

    @property
    def token_file(self) -> Path:
        """The token of `admin`."""
        return PRIVATE / ("unsigned.token" if self.plan.mistake == Mistake.NO_JWKS else "signed.token")

    @property
    def token_url(self) -> str:
        return f"file:{self.token_file}"

    @property
    def protocol(self) -> str:
        transport = "SSL" if self.plan.has_tls else "PLAINTEXT"
        return f"SASL_{transport}" if self.plan.authentication in SASL else transport

    @property
    def variables(self) -> dict[str, str]:
        """The environment that the broker and the tools need."""
        if self.plan.authentication != Authentication.OAUTHBEARER:
            return {}
        urls = f"file:{PRIVATE}/jwks.json,{self.token_url}"
        return {"KAFKA_OPTS": f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={urls}"}

    def login(self, mechanism: Authentication, *, with_users: bool = False) -> str:
        """Returns the JAAS entry of `admin`."""
        if mechanism == Authentication.OAUTHBEARER:
            return f"{MODULES}.oauthbearer.OAuthBearerLoginModule required;"
        credentials = f'username="admin" password="{self.passwords["admin"]}"'
        if mechanism == Authentication.SCRAM:
            return f"{MODULES}.scram.ScramLoginModule required {credentials};"
        users = "".join(f' user_{user}="{self.passwords[user]}"' for user in USERS if with_users)
        return f"{MODULES}.plain.PlainLoginModule required {credentials}{users};"

    def broker_configs(self) -> dict[str, str]:
        plan = self.plan
        configs = self.listener_configs()

        if plan.has_tls:
            configs |= {"ssl.keystore.type": "PEM", "ssl.keystore.location": str(self.certificates.key_store)}
            configs |= {"ssl.truststore.type": "PEM", "ssl.truststore.location": str(self.certificates.ca)}
            configs["ssl.client.auth"] = "required" if plan.authentication == Authentication.MUTUAL_TLS else "none"
            configs["ssl.principal.mapping.rules"] = "RULE:^CN=([^,]+).*$/$1/,DEFAULT"
        if plan.authentication in SASL:
            configs |= self.sasl_configs()
        if plan.authorizer != Authorizer.NONE:
            configs |= self.authorizer_configs()
        return configs

    def listener_configs(self) -> dict[str, str]:
        plan = self.plan
        listeners = [("CLIENT", plan.reach, CLIENT_PORT, self.protocol)]
        if plan.open_listener:
            listeners.append(("OPEN", plan.open_listener, OPEN_PORT, "PLAINTEXT"))
        advertised = [f"{name}://{advertised_host(reach)}:{port}" for name, reach, port, _ in listeners]
        configs = {"advertised.listeners": ",".join(advertised), "inter.broker.listener.name": "CLIENT"}

        if plan.controller != Controller.DEFAULT:
            protocol = self.protocol if plan.controller == Controller.SECURED else "PLAINTEXT"
            listeners.append(("CONTROLLER", plan.reach, CONTROLLER_PORT, protocol))
            configs |= {"node.id": "1", "process.roles": "broker,controller", "controller.listener.names": "CONTROLLER"}
            configs["controller.quorum.voters"] = f"1@127.0.0.1:{CONTROLLER_PORT}"

        protocols = {name: protocol for name, _, _, protocol in listeners}
        if plan.mistake == Mistake.UNMAPPED_CONTROLLER:
            del protocols["CONTROLLER"]
        configs["listeners"] = ",".join(f"{name}://{bind_host(reach)}:{port}" for name, reach, port, _ in listeners)
        configs["listener.security.protocol.map"] = ",".join(f"{name}:{value}" for name, value in protocols.items())
        return configs

    def sasl_configs(self) -> dict[str, str]:
        plan, mechanism = self.plan, self.plan.authentication
        prefix = f"listener.name.client.{mechanism.lower()}"
        configs = {
            "sasl.enabled.mechanisms": str(mechanism),
            "sasl.mechanism.inter.broker.protocol": str(mechanism),
            f"{prefix}.sasl.jaas.config": self.login(mechanism, with_users=True),
            "delegation.token.secret.key": self.passwords["token-key"],
        }

        if mechanism == Authentication.OAUTHBEARER:
            configs[f"{prefix}.sasl.login.callback.handler.class"] = TOKEN_HANDLER
            configs["sasl.oauthbearer.token.endpoint.url"] = self.token_url
        if mechanism == Authentication.OAUTHBEARER and plan.mistake != Mistake.NO_JWKS:
            configs["sasl.oauthbearer.jwks.endpoint.url"] = f"file:{PRIVATE}/jwks.json"
            configs |= {"sasl.oauthbearer.expected.audience": "kafka", "sasl.oauthbearer.expected.issuer": ISSUER}
        if plan.controller == Controller.SECURED:
            configs["sasl.mechanism.controller.protocol"] = "PLAIN"
            configs["listener.name.controller.sasl.enabled.mechanisms"] = "PLAIN"
            configs["listener.name.controller.plain.sasl.jaas.config"] = self.login(
                Authentication.PLAIN, with_users=True
            )
        return configs

    def authorizer_configs(self) -> dict[str, str]:
        plan = self.plan
        super_users = ["admin", "node"]
        if plan.start == Start.BITNAMI:
            super_users += BITNAMI_NODE_USERS
        # The node itself is anonymous on a listener that does not authenticate.
        if not plan.is_secured or plan.controller == Controller.PLAINTEXT:
            super_users.append("ANONYMOUS")

        configs = {
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": ";".join(f"User:{user}" for user in super_users),
        }
        if plan.authorizer == Authorizer.LENIENT:
            configs["allow.everyone.if.no.acl.found"] = "true"
        return configs

    def open_ports(self) -> set[int] | None:
        """Returns the ports that the operator has left without authentication, or `None` for all."""
        if not self.plan.is_secured:
            return None
        ports = {OPEN_PORT} if self.plan.open_listener else set()
        return ports | {CONTROLLER_PORT} if self.plan.controller == Controller.PLAINTEXT else ports

    def client_properties(self) -> dict[str, str]:
        """Returns the configs of `admin` for the tools."""
        authentication = self.plan.authentication
        configs = {"security.protocol": self.protocol}

        if self.plan.has_tls:
            configs |= {"ssl.truststore.type": "PEM", "ssl.truststore.location": str(self.certificates.ca)}
        if authentication == Authentication.MUTUAL_TLS:
            configs |= {"ssl.keystore.type": "PEM", "ssl.keystore.location": str(self.key_stores["admin"])}
        if authentication in SASL:
            configs |= {"sasl.mechanism": str(authentication), "sasl.jaas.config": self.login(authentication)}
        if authentication == Authentication.OAUTHBEARER:
            configs["sasl.login.callback.handler.class"] = TOKEN_HANDLER
            configs["sasl.oauthbearer.token.endpoint.url"] = self.token_url
        return configs

    def librdkafka_configs(self) -> dict[str, Any]:
        """Returns the configs of `admin` for librdkafka."""
        authentication = self.plan.authentication
        configs: dict[str, Any] = {"security.protocol": self.protocol}

        if self.plan.has_tls:
            configs["ssl.ca.location"] = str(self.certificates.ca)
        if authentication == Authentication.MUTUAL_TLS:
            configs |= dict.fromkeys(("ssl.key.location", "ssl.certificate.location"), str(self.key_stores["admin"]))
        if authentication in SASL:
            configs["sasl.mechanism"] = str(authentication)
        if authentication in PASSWORDS:
            configs |= {"sasl.username": "admin", "sasl.password": self.passwords["admin"]}
        if authentication == Authentication.OAUTHBEARER:
            token = self.token_file.read_text()
            configs["oauth_cb"] = lambda _: (token, time.time() + 3000)
        return configs

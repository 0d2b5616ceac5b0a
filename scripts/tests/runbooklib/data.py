"""Writes the test data and reads it back through the JSON gateway, which etcd and Cetera both serve."""

import base64
import http.client
import json
from dataclasses import dataclass
from typing import Any

from .hosts import DEADLINE_S, Host, eventually

Json = dict[str, Any]

PASSWORDS = {"root": "root-secret", "alice": "alice-secret", "bob": "bob-secret"}
COMPACTED_AT = 30
COMPACTED = "etcdserver: mvcc: required revision has been compacted"
DENIED = "etcdserver: permission denied"


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


ALL_KEYS = {"key": encode("\0"), "range_end": encode("\0")}


class Client:
    """A client of one member."""

    def __init__(self, host: Host, user: str | None = None) -> None:
        self.host = host
        self.headers: dict[str, str] = {}
        if user:
            self.headers["Authorization"] = self.call("auth/authenticate", name=user, password=PASSWORDS[user])["token"]

    def request(self, path: str, body: Json | None = None) -> Json:
        ip, site = self.host.ip, self.host.site
        connection = (
            http.client.HTTPSConnection(ip, site.client_port, timeout=DEADLINE_S, context=site.tls)
            if site.tls
            else http.client.HTTPConnection(ip, site.client_port, timeout=DEADLINE_S)
        )
        try:
            if body is None:
                connection.request("GET", path)
            else:
                connection.request("POST", path, json.dumps(body), self.headers)
            response: Json = json.load(connection.getresponse())
            return response
        finally:
            connection.close()

    def call(self, method: str, **body: object) -> Json:
        response = self.request(f"/v3/{method}", body)
        assert "code" not in response, f"{method} failed on {self.host.name}: {response}"
        return response

    def error(self, method: str, **body: object) -> str:
        return str(self.request(f"/v3/{method}", body).get("message", "no error"))

    def put(self, key: str, value: str, lease: int = 0) -> None:
        self.call("kv/put", key=encode(key), value=encode(value), lease=lease)

    def values(self) -> dict[str, str]:
        return {kv["key"]: kv["value"] for kv in self.call("kv/range", **ALL_KEYS).get("kvs", [])}


def populate(host: Host) -> None:
    """Creates keys with history, leases, users and roles, compacts, and enables authentication."""
    client = Client(host)
    for lease in (101, 102, 103):
        client.call("lease/grant", ID=lease, TTL=3600 + lease)
    for number in range(36):
        client.put(f"app/{number % 20}", f"value {number}", lease={3: 101, 17: 101, 25: 102}.get(number, 0))
        if number in (10, 33):
            client.call("kv/deleterange", key=encode(f"app/{number % 20 - 1}"))
    client.put("secret/key", "only for root", lease=102)
    client.call("kv/compaction", revision=COMPACTED_AT, physical=True)
    # A new cluster rejects its first change to users and roles until every member has reported its version.
    eventually(lambda: client.call("auth/role/add", name="root"))
    for user, role, access in (("root", "root", None), ("alice", "writer", "READWRITE"), ("bob", "reader", "READ")):
        if access:
            client.call("auth/role/add", name=role)
            permission = {"permType": access, "key": encode("app/"), "range_end": encode("app0")}
            client.call("auth/role/grant", name=role, perm=permission)
        client.call("auth/user/add", name=user, password=PASSWORDS[user])
        client.call("auth/user/grant", user=user, role=role)
    client.call("auth/enable")


@dataclass
class Contents:
    """Everything that a member must keep."""

    revision: int
    keys: dict[str, Json]
    # All keys at some past revisions, or the error for that revision.
    history: dict[int, object]
    leases: dict[str, object]
    users: dict[str, object]
    roles: dict[str, object]

    @staticmethod
    def read(host: Host) -> Contents:
        client = Client(host, "root")
        current = client.call("kv/range", **ALL_KEYS)
        contents = Contents(int(current["header"]["revision"]), {}, {}, {}, {}, {})
        contents.keys = {kv["key"]: kv for kv in current.get("kvs", [])}
        for revision in (COMPACTED_AT - 1, COMPACTED_AT, COMPACTED_AT + 4, COMPACTED_AT + 8):
            past = client.request("/v3/kv/range", {**ALL_KEYS, "revision": revision})
            contents.history[revision] = past.get("kvs", past.get("message"))
        for lease in client.call("lease/leases").get("leases", []):
            details = client.call("lease/timetolive", ID=lease["ID"], keys=True)
            assert int(details["TTL"]) > 3000, f"a lease on {host.name} expires too soon: {details}"
            contents.leases[lease["ID"]] = (details["grantedTTL"], sorted(details.get("keys", [])))
        for user in client.call("auth/user/list").get("users", []):
            contents.users[user] = client.call("auth/user/get", name=user).get("roles")
        for role in client.call("auth/role/list").get("roles", []):
            contents.roles[role] = client.call("auth/role/get", role=role).get("perm")
        return contents

    def add(self, key: str, value: str) -> None:
        """Records the put of a new key."""
        self.revision += 1
        revisions = {"create_revision": str(self.revision), "mod_revision": str(self.revision), "version": "1"}
        self.keys[encode(key)] = {"key": encode(key), "value": encode(value), **revisions}

    def drop_history(self) -> None:
        self.history = dict.fromkeys(self.history, COMPACTED)

    def check(self, host: Host) -> None:
        """Checks that the member has these contents, enforces authentication and has no alarm."""
        actual = vars(Contents.read(host))
        for part, expected in vars(self).items():
            assert actual[part] == expected, f"{part} on {host.name}:\n  found    {actual[part]}\n  expected {expected}"
        anonymous, alice, bob = Client(host), Client(host, "alice"), Client(host, "bob")
        assert "user name is empty" in anonymous.error("kv/range", key=encode("app/0"))
        assert "authentication failed" in anonymous.error("auth/authenticate", name="alice", password="wrong")
        assert alice.error("kv/range", key=encode("secret/key")) == DENIED
        assert bob.error("kv/put", key=encode("app/0")) == DENIED
        assert bob.call("kv/range", key=encode("app/0"))["kvs"] == [self.keys[encode("app/0")]]
        alarms = Client(host, "root").call("maintenance/alarm", action="GET").get("alarms")
        assert not alarms, f"alarms on {host.name}: {alarms}"

"""Implements the programs of conformance/libraries/README.md with gRPC's C library and generated stubs."""

import itertools
import os
import sys
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import grpc
import mvccpb_pb2 as mvcc
import rpc_pb2 as pb
import services_pb2_grpc as services

TTL_SECONDS = 10
PAUSE_SECONDS = 0.02

input_ended = threading.Event()


class Client:
    """Holds one channel to all endpoints, and the token for its calls."""

    def __init__(self, endpoints: str, security: list[str]) -> None:
        target = endpoints if endpoints.startswith("unix:") else f"ipv4:{endpoints}"
        self.metadata: tuple[tuple[str, str], ...] = ()
        if security:
            ca, certificate, user, password = security
            pem = Path(certificate).read_bytes()
            channel = grpc.secure_channel(target, grpc.ssl_channel_credentials(Path(ca).read_bytes(), pem, pem))
            login = services.AuthStub(channel).Authenticate(pb.AuthenticateRequest(name=user, password=password))
            self.metadata = (("token", login.token),)
        else:
            channel = grpc.insecure_channel(target)
        self.kv = services.KVStub(channel)
        self.leases = services.LeaseStub(channel)
        self.watches = services.WatchStub(channel)

    def get(self, key: bytes) -> pb.RangeResponse:
        return retry(lambda: self.kv.Range(pb.RangeRequest(key=key), metadata=self.metadata))

    def grant(self) -> int:
        """Grants a lease, and renews it until standard input ends."""
        granted = self.leases.LeaseGrant(pb.LeaseGrantRequest(ttl=TTL_SECONDS), metadata=self.metadata)

        def requests() -> Iterator[pb.LeaseKeepAliveRequest]:
            while not input_ended.is_set():
                yield pb.LeaseKeepAliveRequest(id=granted.id)
                input_ended.wait(TTL_SECONDS / 3)

        def renew() -> None:
            try:
                for response in self.leases.LeaseKeepAlive(requests(), metadata=self.metadata):
                    say("renewed", response.id, response.ttl)
            except grpc.RpcError:
                # etcd's proxy reports the end of the requests as an error.
                if not input_ended.is_set():
                    raise

        threading.Thread(target=lambda: retry(renew)).start()
        return granted.id


def lease(client: Client) -> None:
    key = b"/cron/lock/job1"
    lease_id = client.grant()
    client.kv.Put(pb.PutRequest(key=key, lease=lease_id), metadata=client.metadata)
    say("attached", lease_id)
    input_ended.wait()
    while client.get(key).count > 0:
        time.sleep(10 * PAUSE_SECONDS)
    say("expired")


def watch(client: Client) -> None:
    key = b"/cron/jobs/job7"
    create = pb.WatchCreateRequest(key=key, start_revision=client.get(key).header.revision + 1)
    say("from", create.start_revision)
    input_ended.wait()

    def requests() -> Iterator[pb.WatchRequest]:
        yield pb.WatchRequest(create_request=create)
        # etcd's proxy cancels a watch whose request stream ends.
        threading.Event().wait()

    def follow() -> None:
        for response in client.watches.Watch(requests(), metadata=client.metadata):
            if response.canceled:
                raise RuntimeError(f"the watch was canceled: {response.cancel_reason}")
            for event in response.events:
                if event.type == mvcc.Event.PUT:
                    say("event put", event.kv.mod_revision, event.kv.value.decode())
                else:
                    say("event delete", event.kv.mod_revision)
                if event.kv.value == b"end":
                    return
                create.start_revision = event.kv.mod_revision + 1
        raise RuntimeError("the watch ended")

    retry(follow)


def op(client: Client) -> None:
    for n in itertools.takewhile(lambda _: not input_ended.is_set(), itertools.count()):
        key = f"/cron/jobs/job8/{n}"
        try:
            put = client.kv.Put(pb.PutRequest(key=key.encode(), value=b"%d" % n), metadata=client.metadata)
        except grpc.RpcError as error:
            say("error", error.code(), error.details())
        else:
            kv = client.get(key.encode()).kvs[0]
            say("written", key, put.header.revision, kv.create_revision, kv.mod_revision, kv.value.decode())
        time.sleep(PAUSE_SECONDS)


def lock(client: Client) -> None:
    key = b"/cron/lock/job9"
    lease_id = client.grant()
    txn = pb.TxnRequest(
        compare=[pb.Compare(key=key, target=pb.Compare.CREATE, result=pb.Compare.EQUAL, create_revision=0)],
        success=[pb.RequestOp(request_put=pb.PutRequest(key=key, value=b"%d" % os.getpid(), lease=lease_id))],
        failure=[pb.RequestOp(request_range=pb.RangeRequest(key=key))],
    )
    while not (response := retry(lambda: client.kv.Txn(txn, metadata=client.metadata))).succeeded:
        say("taken", response.responses[0].response_range.kvs[0].value.decode())
        time.sleep(10 * PAUSE_SECONDS)
    say("working")
    input_ended.wait()
    client.leases.LeaseRevoke(pb.LeaseRevokeRequest(id=lease_id), metadata=client.metadata)


def retry[T](call: Callable[[], T]) -> T:
    while True:
        try:
            return call()
        except grpc.RpcError as error:
            say("error", error.code(), error.details())
        time.sleep(10 * PAUSE_SECONDS)


def say(*words: object) -> None:
    """Prints a line in one write, because several threads print."""
    os.write(sys.stdout.fileno(), (" ".join(map(str, words)) + "\n").encode())


def await_input() -> None:
    os.read(sys.stdin.fileno(), 1)
    input_ended.set()


if __name__ == "__main__":
    threading.Thread(target=await_input, daemon=True).start()
    try:
        {"lease": lease, "watch": watch, "op": op, "lock": lock}[sys.argv[1]](Client(sys.argv[2], sys.argv[3:]))
    finally:
        input_ended.set()

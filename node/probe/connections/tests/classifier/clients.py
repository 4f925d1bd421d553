"""The clients of record.sh, and a server of gRPC. A call of gRPC names its outcome in its message."""

import concurrent.futures
import contextlib
import subprocess
import sys
import time


def grpc_server():
    import grpc

    def call(request, context):
        if request == b"late error":
            context.send_initial_metadata(())
        if request.endswith(b"error"):
            context.abort(grpc.StatusCode.UNAVAILABLE, "broken")
        time.sleep(1 if request == b"slow" else 0)
        return bytes(20_000) if request == b"large" else b"result"

    methods = {
        "Call": grpc.unary_unary_rpc_method_handler(call),
        "Watch": grpc.unary_stream_rpc_method_handler(lambda request, context: iter([b"one", b"two"])),
    }
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(8), [grpc.method_handlers_generic_handler("test", methods)])
    server.add_insecure_port("127.0.0.1:5001")
    server.start()
    server.wait_for_termination()


def grpc(port):
    import grpc

    channel = grpc.insecure_channel(f"127.0.0.1:{port}", [("grpc.enable_http_proxy", 0)])
    call = channel.unary_unary("/test/Call")
    for _ in range(10):
        call(b"ok")
    for _ in range(2):
        calls = [call.future(request) for request in [b"ok"] * 8 + [b"error", b"late error"]]
        for future in calls:
            future.exception()
    call(b"large")
    list(channel.unary_stream("/test/Watch")(b""))
    call.future(b"slow", timeout=0.2).exception()


def etcd():
    for command in ["put a 1", "get a", "get a --rev 99", "lease revoke 1"]:
        subprocess.run(["etcdctl", *command.split()], env={"ETCDCTL_API": "3"}, stderr=subprocess.DEVNULL)


def mongodb():
    import pymongo

    pymongo.MongoClient().admin.command("createUser", "shop", pwd="right", roles=["root"])
    orders = pymongo.MongoClient(username="shop", password="right").shop.orders
    requests = [
        lambda: orders.insert_one({"_id": 1}),
        lambda: orders.insert_one({"_id": 1}),
        lambda: orders.find_one(),
        lambda: orders.find_one({"$nonsense": 1}),
        lambda: pymongo.MongoClient().shop.orders.find_one(),
        lambda: pymongo.MongoClient(username="shop", password="wrong").shop.orders.find_one(),
    ]
    for request in requests:
        with contextlib.suppress(pymongo.errors.PyMongoError):
            request()


def memcached():
    import pymemcache

    cache = pymemcache.Client("127.0.0.1")
    cache.set("a", "text", noreply=False)
    cache.get("a")
    cache.get("missing")
    with contextlib.suppress(pymemcache.MemcacheError):
        cache.incr("a", 1)
    cache.set("a", "without a response", noreply=True)


globals()[sys.argv[1].replace("-", "_")](*sys.argv[2:])

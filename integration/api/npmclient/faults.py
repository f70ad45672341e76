"""Usage: faults.py etcd3|etcd3gw HOST:PORT. See faults_test.go for what an application does and prints."""
import os
import sys
import threading
import time

library = sys.argv[1]
host, port = sys.argv[2].split(":")
key = library + port
saw_last = threading.Event()


def say(line):
    os.write(1, (line + "\n").encode())


def repeat(what, call, pause):
    def loop():
        while True:
            try:
                call()
            except Exception as error:
                say("%s failed: %r" % (what, " ".join(str(error.__context__ or error).split())))
            time.sleep(pause)

    threading.Thread(target=loop, daemon=True).start()


def renewals():
    while True:
        yield etcd3.etcdrpc.LeaseKeepAliveRequest(ID=lease.id)
        time.sleep(3)


def on_response(response):
    if not isinstance(response, Exception):
        saw_last.set()


if library == "etcd3":
    import etcd3

    client = etcd3.client(host, int(port), timeout=30)
    lease = client.lease(15)
    client.add_watch_callback(key + "/last", on_response)
    repeat("keepalive stream", lambda: list(client.leasestub.LeaseKeepAlive(renewals())), 3600)
    remaining = lambda: lease.remaining_ttl
else:
    from etcd3gw.client import Etcd3Client
    from etcd3gw.watch import Watcher

    client = Etcd3Client(host, int(port), api_path="/v3/")
    lease = client.lease(15)
    watcher = Watcher(client, key + "/last", on_response)
    repeat("call", lease.refresh, 3)
    remaining = lease.ttl

repeat("call", lambda: client.get(key), 0.2)
repeat("call", lambda: client.put(key, "v"), 0.2)
say("ready")
sys.stdin.read()
client.put(key + "/last", "v")
if not saw_last.wait(20):
    say("watch lost")
if remaining() <= 0:
    say("lease lost")
os._exit(0)

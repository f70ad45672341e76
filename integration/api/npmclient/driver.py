"""Usage: driver.py etcd3|etcd3gw HOST:PORT. See driver_test.go for the commands, and for what a driver prints."""
import os
import sys


def say(line):
    os.write(1, (line + "\n").encode())


def show(kind, key, value):
    say("%s %s %d" % (kind, key.decode(), len(value)))


class Driver:
    def put(self, key, size):
        self.client.put(key, "v" * size)


class Etcd3(Driver):
    def __init__(self, host, port):
        import etcd3

        self.library = etcd3
        self.client = etcd3.client(host, port)

    def list(self, prefix, _):
        for value, metadata in self.client.get_prefix(prefix):
            show("key", metadata.key, value)

    def watch(self, prefix, revision):
        self.client.add_watch_prefix_callback(prefix, self.on_response, start_revision=revision)

    def on_response(self, response):
        if isinstance(response, self.library.exceptions.RevisionCompactedError):
            say("cancelled")
        elif isinstance(response, Exception):
            say(repr(response))
        else:
            for event in response.events:
                show("PUT" if isinstance(event, self.library.events.PutEvent) else "DELETE", event.key, event.value)


class Etcd3gw(Driver):
    def __init__(self, host, port):
        from etcd3gw.client import Etcd3Client

        self.client = Etcd3Client(host, port, api_path="/v3/")

    def list(self, prefix, _):
        for value, metadata in self.client.get_prefix(prefix):
            show("key", metadata["key"], value)

    def watch(self, prefix, revision):
        from etcd3gw.watch import Watcher

        Watcher(self.client, prefix, self.on_event, range_end=prefix + "~", start_revision=revision)

    def on_event(self, event):
        show(event.get("type", "PUT"), event["kv"]["key"], event["kv"].get("value", b""))


host, port = sys.argv[2].split(":")
driver = {"etcd3": Etcd3, "etcd3gw": Etcd3gw}[sys.argv[1]](host, int(port))
for line in sys.stdin:
    command, key, number = line.split()
    getattr(driver, command)(key, int(number))
    say("done")
os._exit(0)

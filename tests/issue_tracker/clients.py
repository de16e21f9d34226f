"""Tests examples/issue_tracker over loopback: its migration, bad requests, concurrent clients, kill -9, backups,
metrics and the stream of changes.

clients.py <the issue tracker> <its first release> <a program that restores a backup> [--store URI] [--refuses FEATURES]

The store is a new directory unless --store names an empty one elsewhere. It must either pass the checks of changes,
backups and metrics, or be listed as refusing them.

KVILT_KILLS sets the number of kills (default 3).
"""

import argparse
import http.client
import itertools
import json
import os
import subprocess
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

CLIENTS = 4


def need(holds, what):
    if not holds:
        raise AssertionError(what)


class Server:
    def __init__(self, program, directory, store=None):
        command = [program, store or directory, directory + ".backups", "0"]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        line = self.process.stdout.readline()
        need(line.startswith("listening"), "the server did not start")
        self.port = int(line.rsplit(":", 1)[1])

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def call(self, method, path, body=None):
        connection = http.client.HTTPConnection("127.0.0.1", self.port)
        try:
            connection.request(method, path, b"" if body is None else json.dumps(body).encode(),
                               {"Content-Type": "application/json"})
            response = connection.getresponse()
            text = response.read()
            if response.getheader("Content-Length") is None:  # the server died while sending the header
                raise http.client.IncompleteRead(text)
            return response.status, json.loads(text) if response.status < 300 else text
        finally:
            connection.close()

    def ok(self, method, path, body=None):
        status, answer = self.call(method, path, body)
        need(status < 300, f"{method} {path}: {status} {answer}")
        return answer

    def get(self, path, headers=()):
        """Returns the response before its body has been read."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=300)
        connection.request("GET", path, headers=dict(headers))
        return connection.getresponse()

    def list(self, query="", limit=7):
        issues, after = [], ""
        while True:
            page = self.ok("GET", f"/issues?{query}limit={limit}&after={after}")
            need(len(page["issues"]) <= limit, "a page exceeds its limit")
            issues += page["issues"]
            after = page["next"]
            if not after:
                need(page["total"] == len(issues), f"the total of {query} differs from its pages")
                return issues


def ids(issues):
    return [issue["id"] for issue in issues]


def check_migration(server):
    expected = {"id": 3, "title": "Crash, then another crash", "labels": ["bug", "ui"], "open": True, "votes": 0}
    need(server.ok("GET", "/issues/3") == expected, "the migration splits the labels")
    need(not server.ok("GET", "/issues/7")["open"], "a closed issue stays closed")
    need(ids(server.list("label=bug&")) == [7, 3], "the label index covers migrated rows")
    server.ok("PATCH", "/issues/7", {"title": "Crashes and crashing"})
    need(ids(server.list("word=CRASH&", limit=1)) == [3, 7], "an issue that matches twice is listed once")
    server.ok("DELETE", "/issues/40")
    need(server.ok("POST", "/issues", {"title": "New"})["id"] == 41, "ids continue after those of the first release")


def check_bad_requests(server):
    for method, path, body, status in [
        ("GET", "/issues/40", None, 404),
        ("POST", "/issues/40/votes", None, 404),
        ("POST", "/issues", {}, 400),
        ("POST", "/issues", {"title": 1}, 400),
        ("POST", "/issues", {"title": "Long", "labels": ["x" * 100_000]}, 400),
        ("PATCH", "/issues/3", [], 400),
        ("GET", "/issues?limit=0", None, 400),
        ("GET", "/issues?limit=many", None, 400),
        ("GET", "/issues?after=nonsense", None, 400),
    ]:
        need(server.call(method, path, body)[0] == status, f"{method} {path} must fail with {status}")


class Mirror:
    """A copy of the issues that follows /changes over all runs of the server."""

    def __init__(self, server):
        self.position = ""
        self.issues = {issue["id"]: issue for issue in server.list()}
        with server.get("/changes") as stream:
            self.read_event(stream)

    def read_event(self, stream):
        fields = dict(line.split(": ", 1) for line in iter(lambda: stream.readline().decode().rstrip("\n"), ""))
        need("id" in fields, "the stream of changes has ended")
        self.position = fields["id"]
        for update in json.loads(fields.get("data", "[]")):
            if update["issue"] is None:
                del self.issues[update["id"]]
            else:
                self.issues[update["id"]] = update["issue"]

    def check(self, server):
        """Catches up with the past, then with a write that is made while the stream is open."""
        with server.get("/changes", {"Last-Event-ID": self.position}) as stream:
            need(stream.status == 200, f"resuming the changes fails with {stream.status}")
            last = server.ok("POST", "/issues", {"title": "Marker"})["id"]
            while last not in self.issues:
                self.read_event(stream)
        need(self.issues == {issue["id"]: issue for issue in server.list(limit=50)}, "the changes rebuild the table")


def check_bad_positions(server, position):
    other_timeline = position[:2] + "0" * 16 + position[18:]
    for bad, status in [("xyz", 400), ("00", 400), (other_timeline, 410)]:
        with server.get("/changes", {"Last-Event-ID": bad}) as response:
            need(response.status == status, f"the position {bad} must fail with {status}")


def check_metrics(server):
    def gets():
        with server.get("/metrics") as response:
            samples = dict(line.rsplit(" ", 1) for line in response.read().decode().splitlines() if line[0] != "#")
        need(samples["kvilt_writable"] == "1", "the metrics say that the store is writable")
        return float(samples['kvilt_call_duration_seconds_count{call="get"}'])

    before = gets()
    for _ in range(200):  # the counts are sampled, and lag behind on each of the server's threads
        server.ok("GET", "/issues/3")
    need(gets() > before, "the metrics count reads")


def check_refusal(server, feature):
    status, text = server.call("POST" if feature == "backups" else "GET", f"/{feature}")
    is_explained = b"the database wraps" in text or b"a ring has no" in text
    need(status == 400 and is_explained, f"/{feature} must be refused, but gives {status} {text}")


def check_backup(program, restore, directory, number, acknowledged):
    """Restores a backup that was made under load."""
    restored = f"{directory}.restored{number}"
    subprocess.run([restore, directory + ".backups", restored], check=True)
    with Server(program, restored) as server:
        stored = {issue["id"]: issue for issue in server.list(limit=50)}
        need(server.ok("GET", "/verify") == len(stored), "the indexes of a backup match its rows")
        need(all(stored.get(id) == issue for id, issue in acknowledged.items()), "a backup lacks an earlier write")


class Acknowledged:
    """Everything that the server has confirmed, over all of its runs."""

    def __init__(self):
        self.ids = []
        self.votes = []
        self.issues = {}  # by id; None if deleted; absent while a change is in flight


def run_client(server, seen, number, enough):
    """Writes until the server is killed."""
    try:
        for step in itertools.count():
            issue = server.ok("POST", "/issues", {"title": f"Step {step}", "labels": ["all", f"c{number}", "all"]})
            seen.ids.append(issue["id"])
            path = f"/issues/{issue['id']}"
            if step % 3 == 1:
                issue = server.ok("PATCH", path, {"labels": ["all", "edited"]})
            elif step % 3 == 2:
                server.ok("DELETE", path)
            seen.issues[issue["id"]] = None if step % 3 == 2 else issue
            seen.votes.append(server.ok("POST", "/issues/3/votes")["votes"])
            if step == 10:
                enough.release()
    except (OSError, http.client.HTTPException):
        need(server.killed, "a request failed while the server was running")
    finally:
        enough.release(CLIENTS)  # never leave the main thread waiting


def kill_under_load(server, seen, backs_up):
    """Makes a backup just before the kill. Returns its number and the issues that it must have."""
    enough = threading.Semaphore(0)
    server.killed = False
    with ThreadPoolExecutor(CLIENTS) as pool:
        try:
            clients = [pool.submit(run_client, server, seen, number, enough) for number in range(CLIENTS)]
            for _ in clients:
                enough.acquire()
            acknowledged = dict(seen.issues)
            number = server.ok("POST", "/backups") if backs_up else None
        finally:
            server.killed = True
            server.process.kill()
    for client in clients:
        client.result()
    return number, acknowledged


def check_recovered(server, seen, kills):
    stored = {issue["id"]: issue for issue in server.list(limit=50)}
    need(server.ok("GET", "/verify") == len(stored), "the indexes match the rows")
    need(len(set(seen.ids)) == len(seen.ids), "an id was assigned twice")
    for number, issue in seen.issues.items():
        need(stored.get(number) == issue, f"issue {number} is {stored.get(number)}, but was acknowledged as {issue}")
    need(len(set(seen.votes)) == len(seen.votes), "two voters received the same count")
    need(0 <= stored[3]["votes"] - len(seen.votes) <= CLIENTS * kills, "a vote was lost or counted twice")
    for label in ["all", "edited", "c0"]:
        expected = [number for number, issue in stored.items() if label in issue["labels"]]
        need(ids(server.list(f"label={label}&")) == expected, f"the pages of label {label}")


def main():
    parser = argparse.ArgumentParser()
    for name in ["program", "first_release", "restore", "--store"]:
        parser.add_argument(name)
    parser.add_argument("--refuses", nargs="+", choices=["changes", "backups", "metrics"], default=[])
    given = parser.parse_args()
    program, store, refuses = given.program, given.store, given.refuses
    sources = (Path(__file__).parents[2] / "examples/issue_tracker").glob("*.[ch]pp")
    sources = [source for source in sources if source.name == "on_disk.cpp" or not source.name.startswith("on_")]
    need(sum(len(source.read_text().splitlines()) for source in sources) <= 400, "the example exceeds 400 lines")
    kills = int(os.environ.get("KVILT_KILLS", 3))
    seen = Acknowledged()
    with tempfile.TemporaryDirectory() as place:
        directory = os.path.join(place, "issues")
        subprocess.run([given.first_release, store or directory], check=True)
        with Server(program, directory, store) as server:
            check_migration(server)
            check_bad_requests(server)
            server.ok("DELETE", "/issues/41")
            seen.ids += [3, 7, 40, 41]
            for feature in refuses:
                check_refusal(server, feature)
            if "metrics" not in refuses:
                check_metrics(server)
            mirror = None if "changes" in refuses else Mirror(server)
            if mirror:
                check_bad_positions(server, mirror.position)
        for done in range(kills + 1):
            with Server(program, directory, store) as server:
                check_recovered(server, seen, done)
                if mirror:
                    mirror.check(server)
                if done == kills:
                    break
                number, acknowledged = kill_under_load(server, seen, "backups" not in refuses)
                if "backups" not in refuses:
                    need(number == done + 1, "backups are numbered consecutively")
                    check_backup(program, given.restore, directory, number, acknowledged)
    print(f"{len(seen.ids)} ids and {len(seen.votes)} votes survived {kills} kills")


if __name__ == "__main__":
    main()

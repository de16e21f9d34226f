"""Finds, changes and erases rows with the kvilt tool. The application verifies its tables after every change.

edits.py <the tool> <the program built from edits.cpp>
"""

import json
import os
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

TOOL, PROGRAM = (Path(word).absolute() for word in sys.argv[1:])
LAUNCH = """events '["LAUNCH","2027-01-31T10:00:00.005+01:00"]'"""
LATER = "2999-01-01T00:00:00.000001Z"


def need(holds, what):
    if not holds:
        sys.exit(f"edits.py: {what}")


def run(words, part="", code=0, text=""):
    done = subprocess.run(words, input=text, capture_output=True, encoding="utf-8", check=False)
    need(done.returncode == code and part in done.stdout + done.stderr, f"expected {part!r}, got {done}")
    return done.stdout


def tool(line, part="", code=0, text=""):
    command, *words = shlex.split(line)
    return run([TOOL, command, "db", *words], part, code, text)


def change(line, part="", seen="", text=""):
    out = tool(line, part, text=text)
    run([PROGRAM], seen)
    return out


def stored():
    """The bytes and deadlines of all keys."""
    return tool("export").splitlines()[1:-1]


def refuse(*cases, text=""):
    before = stored()
    for line, part in cases:
        tool(line, part, 1, text)
    need(stored() == before, f"one of {cases} has changed the store")


def check_round_trips():
    before = stored()
    for name, fields in (("events", "name,at"), ("queue", "key"), ("files", "key")):
        for line in tool(f"scan {name}").splitlines():
            row = json.loads(line)

            def key_of(names, row=row):
                values = [row[one][0] if one == "tags" else row[one] for one in names.split(",")]
                return "--json " + shlex.quote(json.dumps(values if len(values) > 1 else values[0]))

            if name == "events":
                for by in ("name", "alias", "file,tags", "date", "date,on,score,took", "calendar,mixed"):
                    tool(f"get events --by {by} {key_of(by)}", line)
            field = "took" if name == "events" else "value"
            tool(f"set {name} {key_of(fields)} {field}={shlex.quote(json.dumps(row[field]))}", line)
            need(stored() == before, f"set has changed {line}")
            erased = change(f"erase {name} {key_of(fields)}", line)
            tool(f"get {name} {key_of(fields)}", "key not found", 1)
            tool(f"import {name}", text=erased)
            need(stored() == before, f"erase and import have changed {line}")


def check_bad_input():
    cases = {
        "took=5": "must be a duration",
        "took=PT0.0001S": "whole number of ticks",
        "at=2999-01-01": "fits an int64_t",
        "date=2023-02-29": "must be a date",
        "on.weekday=0 --unchecked": "Sunday is 7",
        """'tags=["a","A"]'""": "may find equal",
        "tree='" + '{"children":[' * 129 + "]}" * 129 + "'": "nested so deeply",
        "name=other": "cannot change the primary key",
        "score=2 nothing=1": "no field nothing",
        "score.x=1": "no field score.x",
        "score": "expected FIELD=VALUE",
        "score=null": "must be a double",
        "@expires_at=2001-01-01": "in the past",
    }
    refuse(
        *((f"set {LAUNCH} {words}", part) for words, part in cases.items()),
        ("set events --by name '' alias=gO", "duplicate value in unique index"),
        ("erase events --by alias null", "several rows match"),
        ("erase events --by file /a/b/", "file,tags"),
        ("""erase events '["launch"]'""", "array of length 2"),
        ("set queue 1970-01-02 key=1970-01-09", "value=..."),
        (r"""erase - --json '"\udcffkvilt:m\u0000"'""", "reserved for maps and tables"),
    )
    huge = json.loads(tool(f"get {LAUNCH}")) | {"alias": "a" * 70_000}
    refuse(("import events", "input row 1"), text=json.dumps(huge))


def check_built_in_codecs():
    shown = tool("get events --by alias GO", '"at":"2027-01-31T09:00:00.005Z"')
    need('"date":"2024-02-29"' in shown and '"took":"PT1H30M"' in shown, shown)
    expiry = json.loads(shown)["@expires_at"]
    change(f"set {LAUNCH} name=launch took=P1DT0.5S alias=New file=b date=1999-12-31", expiry, "took=86400500 ")
    change(f"""set events --by alias NEW alias=null 'tags=["p","Q","r"]' score=NaN @expires_at={LATER}""", LATER)
    need(sum("32472144000000001" in line for line in stored()) == 7, "a row and its entries must expire together")
    need("@expires_at" not in change(f"set {LAUNCH} tags=[] @expires_at=null"), "the TTL is still there")
    change("set queue 1970-01-03 value=-PT1M", seen="wait=3 wait=-60 wait=1 ")
    tool("set files /etc//hosts value=a=B", '{"key":"/etc/hosts","value":"a=B"}')
    tool("ls", "enum   role: guest=-1 admin=1\n")
    tool("ls", "enum   key: guest=-1 admin=1\n    enum   value: guest=-1 admin=1\n")
    refuse(("set users 1 role=admin", "kvilt ls"))


def check_older_schemas():
    tool("get users 1", '{"id":1,"home":{"city":"Oslo","zip":99},"age":30,"teams":["All"],"role":-1}')
    need(tool("get users --by teams ALL") == tool("scan users"), "old rows are indexed under their defaults")
    change("set users 1 home.zip=5 age=5000000000", seen="Oslo=5 Oslo=99 ")
    change("erase users 2")
    change("import users", seen="Rome=5 Rome=99 ", text=tool("scan users").replace("Oslo", "Rome"))
    tool("set forks WIDE value.id=8", '{"id":8,"more":7}')
    tool("set forks merged value.more=9", '{"id":3,"more":9}')
    before = stored()
    tool("import forks", text=tool("scan forks"))
    need(stored() == before, "import has changed rows with other fields")
    refuse(("import forks", "more"), text='{"key":"merged","value":{"id":1}}')


def check_computed_index():
    tool("get notes --by length 2", '"nn"')
    tool("verify", "only your program can verify")
    refuse(("set notes 1 text=long", "pass --rebuild-indexes"))
    change(f"set notes 3 @expires_at={LATER}")
    need(sum("32472144000000001" in line for line in stored()) == 2, "a computed entry must expire with its row")
    change("erase notes --by length 3")
    tool("set notes 1 text=xx --rebuild-indexes", "will rebuild")
    tool("verify", "} of notes is not built")
    tool("get notes --by length 2", "is not built", 1)
    run([PROGRAM], "length", 1)
    change("set notes 1 text=long")
    tool("get notes --by length 4", '"long"')
    change("import notes --rebuild-indexes", text='{"id":70,"text":"a"}')
    tool("erase notes 70")
    change("import -", seen="id=71", text='{"key":"insert","value":""}')
    tool("erase - insert")


def check_custom_codecs():
    need(tool("get parts --by maker vacme") == tool("scan parts"), "a custom value is found as it is shown")
    change("set parts --by code v1 stock=9")
    refuse(
        ("erase parts v1", "--by"),
        ("set parts k1 maker=vother", "--unchecked"),
        ("set parts k1 maker=vother --unchecked", "--rebuild-indexes"),
        ("set parts k1 code=k1 --unchecked", "cannot change the primary key"),
        ("import parts", "change rows with set"),
    )
    change("set parts k1 maker=vother --unchecked --rebuild-indexes")
    change("erase parts --by stock 2")


def main():
    with tempfile.TemporaryDirectory() as place:
        os.chdir(place)
        run([PROGRAM, "create"])
        tool("verify")
        check_round_trips()
        check_bad_input()
        check_built_in_codecs()
        check_older_schemas()
        check_computed_index()
        check_custom_codecs()
        tool("verify")
        os.chdir("/")
    print("the application agrees with every change")


if __name__ == "__main__":
    main()

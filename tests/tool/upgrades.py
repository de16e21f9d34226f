"""Runs the kvilt tool on stores whose upgrade was interrupted.

upgrades.py <the tool> <the program built from upgrades.cpp>
"""

import os
import sys
import tempfile
from pathlib import Path

from indexes import expect


def main():
    tool, program = (Path(word).absolute() for word in sys.argv[1:])
    with tempfile.TemporaryDirectory() as place:
        os.chdir(place)
        expect([program, "create"], "")

        expect([tool, "erase", "moving", "prices", "1"], "open it in your program first", 1)
        expect([tool, "scan", "moving", "prices"], '{"id":1,"amount":500}\n{"id":2,"amount":700}\n')
        expect([tool, "get", "moving", "prices", "2"], '"amount":700}')
        expect([tool, "get", "moving", "prices", "--by", "amount", "500"], '{"id":1,"amount":500}')
        expect([tool, "verify", "moving"], "no corruption")
        expect([program, "moving"], "500 700 ")

        expect([program, "crashing"], "", 3)
        expect([tool, "get", "crashing", "prices", "1"], '"amount":5}')
        expect([tool, "set", "crashing", "prices", "2", "amount=8"], '"amount":8}')
        expect([program, "crashing"], "500 800 ")
        expect([tool, "verify", "crashing"], "no corruption")
        os.chdir("/")
    print("the tool sees the same rows as the program")


if __name__ == "__main__":
    main()

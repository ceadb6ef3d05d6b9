#!/usr/bin/env python3
"""Prints the variables of an order as JSON of about the given size. The same size always gives the same text.

    bench/variables.py 11000 > order.json
"""
import argparse
import json
import random

WORDS = "steel cotton blue large spare cable bracket valve filter coated sealed metric pack of with for".split()


def order(size: int) -> str:
    generator, items = random.Random(size), []
    while size > 100:
        item = {
            "sku": f"{generator.getrandbits(64):016x}",
            "description": " ".join(generator.choices(WORDS, k=10)),
            "quantity": generator.randint(1, 20),
            "price": generator.randint(100, 99_999) / 100,
        }
        items.append(item)
        size -= len(json.dumps(item)) + 2
    return json.dumps({"customer": {"id": 4711, "country": "DE"}, "express": False, "items": items})


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("bytes", type=int)
    print(order(parser.parse_args().bytes))

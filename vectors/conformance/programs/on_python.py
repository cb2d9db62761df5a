"""The Python package as a program under test. README.md describes its arguments."""

import json
import sys
import threading
import time

import tidings


def line_of(item: tidings.Fact | tidings.Notice) -> dict[str, object]:
    if isinstance(item, tidings.Notice):
        return {"notice": item.notice, "first": item.first, "last": item.last}
    payload = item.payload if isinstance(item.payload, str) else None
    return {"seq": item.seq, "late": item.late, "payload": payload}


def read(reader: tidings.Reader, commits: bool) -> None:
    code = 0
    while True:
        try:
            for fact in reader.facts():
                print(fact.payload, flush=True)
                if commits:
                    reader.commit()
            sys.exit(code)
        except tidings.PossibleLoss as error:
            print(error, file=sys.stderr)
            code = 1


def work(worker: tidings.Reader) -> None:
    def stop() -> None:
        sys.stdin.read()
        worker.close()

    threading.Thread(target=stop).start()
    for job in worker.facts():
        time.sleep(0.02)
        print(job.payload, flush=True)


def view(state: tidings.Latest) -> None:
    for change in state.changes():
        if change.fact:
            print(change.topic, "is", change.fact.payload, flush=True)
        elif change.kind == "removed":
            print(change.topic, "is gone", flush=True)
        else:
            print(change.status or f"loss: {change.notice}", flush=True)


def serve(service: tidings.Service) -> None:
    def stop() -> None:
        sys.stdin.read()
        service.close()

    threading.Thread(target=stop).start()
    print("serving", file=sys.stderr)
    for request in service:
        with request:
            print(request.body.decode(), flush=True)
            request.reply(request.body)


def call(node: tidings.Node, procedure: str, target: str, body: bytes) -> bytes:
    while True:
        try:
            return node.call("demo", target, procedure, body)
        except tidings.CallError as error:
            if error.reason != "no_responder":
                raise
        time.sleep(0.1)


role, target, subject, extra = (sys.argv[1:] + ["", ""])[:4]
lines = (line.rstrip("\n") for line in sys.stdin)
if role == "sign":
    print(tidings.invite(target, extra, read=[subject]))
    sys.exit()
key = extra if role == "follow" and extra else None
unsealed = [extra] if role == "send" and extra else None
with tidings.open(target, key=key, unsealed=unsealed) as node:
    match role:
        case "subscriber" | "history":
            for item in node.read(
                "conformance/facts", sources="open", since="start" if role == "history" else None
            ):
                print(json.dumps(line_of(item)), flush=True)
        case "publisher" | "send":
            for text in lines:
                node.send(subject or "conformance/out", text)
        case "submit":
            for text in lines:
                node.submit(subject, text)
        case "follow":
            read(node.read(subject, sources="invited", since="start"), commits=False)
        case "resume":
            file = f"{target}.position"
            news = node.read(subject, sources="invited", since="start", until_now=True, resume=file)
            read(news, commits=True)
        case "work":
            work(node.read(subject, sources="invited", worker=True))
        case "view":
            view(node.latest(subject, sources="invited"))
        case "serve":
            serve(node.serve("demo", subject))
        case "call":
            for text in lines:
                print(call(node, subject, extra, text.encode()).decode(), flush=True)
        case _:
            sys.exit(f"unknown role {role}")

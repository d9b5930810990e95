"""Commands that all parts use."""

import json

from lib.commands import eventually, run
from lib.members import Member, form_cluster

# No log line or report may contain this.
SECRET = "hunter2"
ROOT = f"--user=root:{SECRET}"
FLAGS = ["--bcrypt-cost=4", "--enable-v2", "--auto-leader-transfer=false", "--election-timeout=5000"]


def cluster(site, etched, names, *flags):
    members = [it.start() for it in form_cluster([Member(site, [etched], name, [*FLAGS, *flags]) for name in names])]
    return [member.ready() for member in members]


def ctl(member, command, *more, code=0):
    patient = ["--dial-timeout=60s", "--command-timeout=60s"]
    return run("etcdctl", f"--endpoints={member.url}", *patient, *command.split(), *more, code=code)


def enable_auth(member, *more):
    for command in [f"user add root:{SECRET}", "role add root", "user grant-role root root", f"user add ann:{SECRET}",
                    "auth enable"]:
        ctl(member, command, *more)


def report(etched, *arguments, **variables):
    return json.loads(run(etched, "util", *arguments, "-w", "json", "--dial-timeout=60s", **variables))


def lines(member):
    text = (member.site.folder / f"{member.name}.log").read_text()
    assert SECRET not in text and "$2a$" not in text
    return [json.loads(line) for line in text.split("\n")[:-1]]


def logged(member, message, content=""):
    """Waits for the lines with this message whose request has `content`."""
    return eventually(f"{message}: {content}", lambda: [
        it for it in lines(member) if it["msg"].startswith(message) and content in it.get("request content", "")])

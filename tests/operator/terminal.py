"""`etched util top` in a real terminal."""

import http.client
import json
import re
import shlex
import signal
import threading
from contextlib import contextmanager

from common import SECRET, cluster, enable_auth
from lib.commands import eventually, run
from lib.gateway import encode

HOSTILE = "/\x1b]2;owned\x07键/key"


class Terminal:
    def __init__(self, site, script):
        self.socket = site.folder / "tmux"
        self.tmux("-f", "/dev/null", "new-session", "-d", "-x", "80", "-y", "24", "sh", "-c", f"{script}; sleep 600")

    def tmux(self, *words):
        return run("tmux", "-u", "-S", self.socket, *words, LC_ALL="C.UTF-8")

    def shows(self, pattern):
        def look():
            screen = self.tmux("capture-pane", "-p")
            assert re.search(pattern, screen), screen
            return screen
        return eventually(pattern, look)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.tmux("kill-server")


@contextmanager
def hundred_clients(member):
    """Yields the port of the one that sends most requests. Another one sends most bytes."""
    clients, stop = [http.client.HTTPConnection("127.0.0.1", member.port) for _ in range(100)], threading.Event()
    heavy, bulky = clients[37], clients[73]
    heavy.connect()

    def send(client, key):
        body = json.dumps({"key": encode(key), "serializable": True})
        client.request("POST", "/v3/kv/range", body, {"authorization": member.token})
        client.getresponse().read()

    def work():
        while not stop.is_set():
            for number, client in enumerate(clients):
                send(client, HOSTILE + "k" * 20_000 if client is bulky else f"/light{number}/key")
                send(heavy, "/heavy/deep/key")

    thread = threading.Thread(target=work)
    thread.start()
    try:
        yield heavy.sock.getsockname()[1]
    finally:
        stop.set()
        thread.join()


def top(etched, member, flags=""):
    """A script that also tells the exit code, and whether the terminal's modes are as before."""
    command = f"{shlex.quote(str(etched))} util top --endpoints={member.url} --dial-timeout=60s {flags}"
    return f'modes=$(stty -g); echo earlier; {command}; echo "exit $?"; [ "$(stty -g)" = "$modes" ] && echo restored'


def check_the_heavy_one_among_a_hundred_clients(site, etched):
    a, b, c = cluster(site, etched, "abc")
    enable_auth(a)
    b.login("root", SECRET)
    with hundred_clients(b) as port, Terminal(site, top(etched, a, "--user=root --interval=1s")) as terminal:
        terminal.shows("Password:")
        terminal.tmux("send-keys", SECRET, "Enter")
        terminal.shows(rf"CLIENT and user\n.* 127.0.0.1:{port} root\n(.*\n)*.*PREFIX\n.* /heavy/deep/\n")
        terminal.shows(r"\n[abc] +leader +\d+ .* ms +[abc] [\d.]+ ms, [abc] [\d.]+ ms\n")
        terminal.tmux("send-keys", "--", "-")
        terminal.shows(r"PREFIX\n.* /heavy/\n")
        terminal.tmux("send-keys", "i")
        terminal.shows(r"PREFIX\n.* /\\x1b]2;owned\\x07键/\n")
        assert "owned" not in terminal.tmux("display-message", "-p", "#T")
        for columns, rows, pattern in [(8, 1, "q quit"), (120, 50, r"(.*\n){49}q quit")]:
            terminal.tmux("resize-window", "-x", str(columns), "-y", str(rows))
            terminal.shows(pattern)
        a.stop(signal.SIGKILL)
        terminal.shows(r"\na +unreachable(.*\n)*! the load of a is not included")
        a.start()
        terminal.shows(r"\na +(follower|leader) +\d")
        terminal.tmux("send-keys", "q")
        terminal.shows(r"exit 0\nrestored")


def check_the_terminal_is_restored(site, etched):
    [member] = cluster(site, etched, "a")
    with Terminal(site, top(etched, member, "--sort=out") + "; " + top(etched, member, "--sort=keys")) as terminal:
        terminal.shows(r"sort \(out\)")
        member.process.send_signal(signal.SIGSTOP)
        terminal.shows("no response within")
        terminal.tmux("send-keys", "C-c")
        member.process.send_signal(signal.SIGCONT)
        terminal.shows(r"sort \(keys\)")
        run("pkill", "-TERM", "-P", terminal.tmux("display-message", "-p", "#{pane_pid}").strip())
        terminal.shows(r"^(earlier\nexit 0\nrestored\n){2}\n*$")

#!/usr/bin/env python3
"""Debian's applications on the SQLite extension: two instances of each, as an ordinary user, through a failover.
Run: HOLDFASTD=build/holdfastd tests/clients/test_applications.py [part of a test's name ...]

APPLICATIONS is the directory in which get_applications of tests/runner/programs.sh has put the packages. Each
application is installed with a local file, and moved as docs/use/extension.md describes."""
import contextlib
import glob
import itertools
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import threading
import urllib.error
import urllib.parse
import urllib.request
from concurrent.futures import ThreadPoolExecutor

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "cluster"))
from extension import LIBRARY, environment  # noqa: E402
from harness import CLEAN, HOLDFAST, PATIENCE, Cluster, Skip, free_ports, run_tests, wait_for  # noqa: E402

NOBODY = 65534
# Root may write to any file, which would hide a link with the wrong mode.
AS_USER = {"user": NOBODY, "group": NOBODY, "extra_groups": []} if os.getuid() == 0 else {}
# The optional extensions of MediaWiki are half of its files.
UNPACK = 'dpkg --fsys-tarfile "$0" | tar -x -C "$1" --exclude=extensions-core ./usr'
EDITS = 10  # of each instance, before and after the failover


class Site:
    """A directory with the application, the tool and the library. The user may be unable to read the source tree."""

    def __init__(self, stack, application):
        if not os.environ.get("APPLICATIONS"):
            raise Skip("APPLICATIONS is not set")
        self.stack, self.cluster = stack, stack.enter_context(Cluster(3))
        self.dir = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-test-")))
        if AS_USER:
            os.chown(self.dir, NOBODY, NOBODY)
        for package in pathlib.Path(os.environ["APPLICATIONS"], application).glob("*.deb"):
            subprocess.run(["bash", "-o", "pipefail", "-c", UNPACK, package, self.dir], check=True)
        self.usr = self.dir / "usr"
        shutil.copy(LIBRARY, self.dir)
        self.tool = shutil.copy(HOLDFAST, self.dir)
        self.options = {"cwd": self.dir, "stdin": subprocess.DEVNULL, **AS_USER, "env": environment(
            self.cluster, preload=False, HOLDFAST_LINKS=None, HOLDFAST_SQLITE_BEGIN="immediate", HOME=self.dir,
            LD_LIBRARY_PATH=":".join(map(str, self.usr.glob("lib/*-linux-*"))) or None)}

    def run(self, *words):
        done = subprocess.run(words, capture_output=True, text=True, timeout=8 * PATIENCE, **self.options)
        assert done.returncode == 0, done

    def move(self, path, database, *links):
        self.run(self.tool, "import", path, "--sql-database", database)
        os.remove(self.dir / path)
        for link in links:
            self.run(self.tool, "database", "link", database, link)

    def start(self, links, *words):
        process = subprocess.Popen([self.tool, "exec", "--links", links, "--", *words], **self.options)
        self.stack.callback(process.wait, PATIENCE)
        self.stack.callback(process.terminate)

    def column(self, database, statement):
        found = self.cluster.leader().call("SQL.QUERY", "DATABASE", database, statement)[3]
        return [value.decode() for value, in found]


def edit_through_a_failover(cluster, instances):
    """Returns the names of the edits that the instances have acknowledged."""
    acknowledged, stop = {instance: [] for instance in instances}, threading.Event()

    def edit(instance):
        for n in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
            if instance.edit(f"{instance.name}{n}"):
                acknowledged[instance].append(f"{instance.name}{n}")

    def wait_for_edits():
        goals = [(names, len(names) + EDITS) for names in acknowledged.values()]
        wait_for("edits at each instance", patience=8 * PATIENCE, condition=lambda: (
            any(editor.done() for editor in editors) or all(len(names) >= goal for names, goal in goals)))

    with ThreadPoolExecutor() as pool:
        editors = [pool.submit(edit, instance) for instance in instances]
        try:
            wait_for_edits()
            cluster.leader().kill()
            wait_for_edits()
        finally:
            stop.set()
    for editor in editors:
        editor.result()
    return sum(acknowledged.values(), [])


def check(site, instances, database, query):
    """An edit that has failed may be stored too, because its outcome can be unknown."""
    acknowledged = edit_through_a_failover(site.cluster, instances)
    stored = site.column(database, query)
    assert set(acknowledged) <= set(stored) and len(set(stored)) == len(stored), (acknowledged, stored)
    for instance in instances:
        assert sorted(instance.edits()) == sorted(stored), instance.name
    assert site.column(database, "PRAGMA integrity_check") == ["ok"]


# ---- MediaWiki -----------------------------------------------------------------------------------------------

SETTINGS = "\n$wgRateLimits = []; $wgCacheDirectory = false; $wgShowExceptionDetails = true;\n"


class Wiki:
    """PHP-FPM has its default settings, so it clears the environment of its workers."""

    def __init__(self, site, name):
        self.name, self.dir, self.script = name, site.dir / name, site.usr / "share/mediawiki/api.php"
        settings = (site.dir / "LocalSettings.php").read_text().replace(f"{site.dir}/installed", str(self.dir))
        (self.dir / "LocalSettings.php").write_text(settings + SETTINGS)
        (self.dir / "fpm.conf").write_text(f"[global]\nerror_log = {self.dir}/fpm.log\n"
                                           f"[www]\nlisten = {self.dir}/socket\npm = static\npm.max_children = 2\n")
        site.start(name, max(glob.glob("/usr/sbin/php-fpm[0-9]*")), "--nodaemonize", "-y", self.dir / "fpm.conf")
        wait_for("PHP-FPM", (self.dir / "socket").exists)
        assert self.edits() == []

    def api(self, **parameters):
        body = urllib.parse.urlencode({"format": "json", "formatversion": 2, **parameters})
        request = {"SCRIPT_FILENAME": str(self.script), "REQUEST_METHOD": "POST", "REQUEST_URI": "/api.php",
                   "SERVER_PROTOCOL": "HTTP/1.1", "REMOTE_ADDR": "127.0.0.1", "CONTENT_LENGTH": str(len(body)),
                   "CONTENT_TYPE": "application/x-www-form-urlencoded", "PATH": CLEAN["PATH"],
                   "MW_CONFIG_FILE": str(self.dir / "LocalSettings.php")}
        reply = subprocess.run(["cgi-fcgi", "-bind", "-connect", self.dir / "socket"], env=request, input=body,
                               stdout=subprocess.PIPE, text=True, timeout=4 * PATIENCE, check=True).stdout
        return json.loads(reply.partition("\n\n")[2]) if "application/json" in reply else {"error": reply}

    def edit(self, name):
        reply = self.api(action="edit", title=f"Talk:{name}", text=f"The text of {name}", token="+\\")
        if "edit" not in reply:
            print(f"{name}: {reply}"[:400])
        return reply.get("edit", {}).get("result") == "Success"

    def edits(self):
        texts, position = [], {}
        while position is not None:
            reply = self.api(action="query", list="allrevisions", arvnamespace=1, arvlimit=20, arvprop="content",
                             arvslots="main", **position)
            assert "query" in reply, reply
            texts += [revision["slots"]["main"]["content"] for page in reply["query"]["allrevisions"]
                      for revision in page["revisions"]]
            position = reply.get("continue")
        return [text.removeprefix("The text of ") for text in texts]


def test_mediawiki_under_php_fpm():
    with contextlib.ExitStack() as stack:
        site = Site(stack, "mediawiki")
        site.run("php", site.usr / "share/mediawiki/maintenance/install.php", "--dbtype=sqlite", "--dbname=wiki",
                 f"--dbpath={site.dir}/installed", f"--confpath={site.dir}", "--server=http://127.0.0.1",
                 "--pass=a-long-password", "--skins=Vector", "Wiki", "Admin")
        site.run("mkdir", "A", "B")
        for name in "wiki", "wiki_jobqueue", "wikicache":
            site.move(f"installed/{name}.sqlite", name, f"A/{name}.sqlite", f"B/{name}.sqlite")
        for name in "AB":  # each instance keeps its cache of translations in a local file
            site.run("cp", "installed/wiki_l10n_cache.sqlite", name)
        check(site, [Wiki(site, name) for name in "AB"], "wiki",
              "SELECT CAST(page_title AS TEXT) FROM revision JOIN page ON rev_page = page_id WHERE page_namespace = 1")


# ---- PowerDNS ------------------------------------------------------------------------------------------------


class NameServer:
    def __init__(self, site, name):
        self.name, self.port = name, free_ports(2)
        site.start(name, site.usr / "sbin/pdns_server", "--no-config", "--launch=gsqlite3",
                   f"--module-dir={next(site.usr.glob('lib/*/pdns'))}", f"--socket-dir={site.dir / name}",
                   f"--gsqlite3-database={name}/pdns.db", "--local-address=127.0.0.1", f"--local-port={self.port + 1}",
                   "--api", "--api-key=secret", "--webserver-address=127.0.0.1", f"--webserver-port={self.port}",
                   "--security-poll-suffix=", "--zone-cache-refresh-interval=0", "--disable-syslog", "--loglevel=3")
        wait_for("PowerDNS", lambda: self.api("GET", "zones"))

    def api(self, method, path, **body):
        request = urllib.request.Request(f"http://127.0.0.1:{self.port}/api/v1/servers/localhost/{path}", method=method,
                                         data=json.dumps(body).encode() if body else None,
                                         headers={"X-API-Key": "secret"})
        with urllib.request.urlopen(request, timeout=4 * PATIENCE) as reply:
            return reply.read()

    def edit(self, name):
        try:
            self.api("PATCH", "zones/shop.test.", rrsets=[{"name": f"{name}.shop.test.", "type": "TXT", "ttl": 60,
                                                           "changetype": "REPLACE", "records": [{"content": '"x"'}]}])
        except urllib.error.HTTPError as error:
            print(f"{name}: {error}")
            return False
        return True

    def edits(self):
        zone = json.loads(self.api("GET", "zones/shop.test."))
        return [rrset["name"].removesuffix(".shop.test.") for rrset in zone["rrsets"] if rrset["type"] == "TXT"]


def test_powerdns():
    with contextlib.ExitStack() as stack:
        site = Site(stack, "powerdns")
        site.run("sqlite3", "pdns.db", f".read {site.usr}/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql")
        site.run("mkdir", "a", "b")
        site.move("pdns.db", "dns", "a/pdns.db", "b/pdns.db")
        servers = [NameServer(site, name) for name in "ab"]
        servers[0].api("POST", "zones", name="shop.test.", kind="Native", nameservers=["ns.shop.test."])
        check(site, servers, "dns", "SELECT replace(name, '.shop.test', '') FROM records WHERE type = 'TXT'")


if __name__ == "__main__":
    run_tests([test_mediawiki_under_php_fpm, test_powerdns])

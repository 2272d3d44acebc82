"""Follows deploy/docs/production.md word by word: `production.py RELEASE_DIRECTORY`, as root.

Boots six Debians with systemd in containers of systemd-nspawn, with the addresses of the page and a network of their
own. A MinIO in that network is the reader's object store. Each `bash` block runs in the containers that its first line
names. If a `text` block follows it directly, the output must have those lines.

RELEASE_DIRECTORY is that of `deploy/release`. The first run makes the Debian, and downloads Spark's packages and jars.
Needs mmdebstrap, systemd-nspawn, ssh, and `minio`: in PATH, or in LIBRA_TEST_MINIO as tests/lake.sh prints it.
"""

import concurrent.futures
import contextlib
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import time

HERE = pathlib.Path(__file__).resolve().parent
PAGE = HERE.parent / "docs/production.md"
CACHE = pathlib.Path(os.environ.get("LIBRA_CACHE_DIR") or pathlib.Path.home() / ".cache/libra")
MACHINES = {
    "libra-1": "10.0.0.1",
    "libra-2": "10.0.0.2",
    "libra-3": "10.0.0.3",
    "metastore": "10.0.0.10",
    "spark-1": "10.0.0.11",
    "spark-2": "10.0.0.12",
}
# The address of the object store, and of this check. The page's firewall does not admit it.
OUTSIDE = "10.0.0.20"
STORE_KEYS = {"MINIO_ROOT_USER": "your-access-key", "MINIO_ROOT_PASSWORD": "your-secret-key"}
CLOSED_PORTS = {"metastore": [9083], "spark-1": [4040, 15002], "spark-2": [4040, 15002]}
PACKAGES = "systemd,systemd-sysv,dbus,openssh-server,openssh-client,openjdk-17-jre-headless,python3-venv,procps,curl,nftables"
SPARK = "4.2.1"
WHEELS = [f"pyspark=={SPARK}", "pandas==2.3.3", "pyarrow==26.0.1"]
BRIDGE = "libra-page"
BLOCK = re.compile(r"^```bash\n# on ([^\n]+)\n(.*?)^```\n(?:\n```text\n(.*?)^```)?", re.M | re.S)
BLOCK_SECONDS = 900


def run(*command, **options):
    return subprocess.run([str(word) for word in command], check=True, **options)


def system():
    """A Debian as a tar file, and the directories that replace downloads: by their paths in a container."""
    cache = CACHE / "production"
    cache.mkdir(parents=True, exist_ok=True)
    tar, wheels, jars = cache / "debian-nftables.tar", cache / f"wheels-{SPARK}", CACHE / "jars"
    if not tar.exists():
        print("makes a Debian", flush=True)
        new = cache / "new.tar"
        options = ["--variant=minbase", f"--include={PACKAGES}", "--aptopt=Acquire::Check-Valid-Until \"false\""]
        # The packages of Java want to register their manual pages.
        options.append('--essential-hook=mkdir -p "$1/usr/share/man/man1"')
        run("mmdebstrap", "--quiet", *options, "bookworm", new)
        new.rename(tar)
    if not wheels.exists():
        print("gets Spark's packages", flush=True)
        new = cache / "new-wheels"
        run(sys.executable, "-m", "pip", "wheel", "--quiet", "--wheel-dir", new, *WHEELS)
        new.rename(wheels)
    with tempfile.TemporaryDirectory() as home:
        # lake.py reads Spark's version from the name of this file.
        core = pathlib.Path(home, f"jars/spark-core_2.13-{SPARK}.jar")
        core.parent.mkdir()
        core.touch()
        run(sys.executable, HERE.parent / "spark/lake.py", home, "delta", "s3a", "--cache", jars, "--download-only")
    return tar, {"/wheels": wheels, "/opt/libra/jars": jars}


def control_groups(name):
    """Makes control groups below those of this process. In a common one, a container would stop the services of the others."""
    own = dict(line.split(":", 2)[1:] for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines())
    for mount, hierarchy in [("", ""), ("unified", ""), ("systemd", "name=systemd")]:
        top = pathlib.Path("/sys/fs/cgroup", mount)
        if (top / "cgroup.procs").exists():
            group = top / own[hierarchy].lstrip("/") / name
            group.mkdir(exist_ok=True)
            yield group


class Machine:
    def __init__(self, name, address, directory, tar, mounts, key):
        self.name, self.address, self.key, root = name, address, key, directory / name
        root.mkdir()
        run("tar", "-C", root, "-xf", tar)
        (root / "etc/hostname").write_text(name)
        (root / "etc/hosts").write_text(f"127.0.0.1 localhost\n{address} {name}\n")
        (root / "etc/pip.conf").write_text("[global]\nno-index = true\nfind-links = /wheels\ncompile = false\n")
        # Three JVMs share this machine for minutes: the optimizing compiler would cost more than it saves.
        with open(root / "etc/systemd/system.conf", "a", encoding="utf-8") as settings:
            settings.write("DefaultEnvironment=JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1\n")
        ssh = root / "root/.ssh"
        ssh.mkdir(mode=0o700, exist_ok=True)
        shutil.copy(key, ssh / "id_ed25519")
        shutil.copy(f"{key}.pub", ssh / "authorized_keys")
        (ssh / "config").write_text("StrictHostKeyChecking accept-new\n")
        self.space = f"{BRIDGE}-{name}"
        run("ip", "link", "add", "name", name, "netns", BRIDGE, "type", "veth", "peer", "name", "host0", "netns", self.space)
        run("ip", "-n", BRIDGE, "link", "set", "dev", name, "master", "bridge", "up")
        run("ip", "-n", self.space, "address", "add", f"{address}/24", "dev", "host0")
        for link in ["host0", "lo"]:
            run("ip", "-n", self.space, "link", "set", link, "up")
        self.groups = list(control_groups(self.space))
        enter = "".join(f"echo $$ > {shlex.quote(str(group))}/cgroup.procs; " for group in self.groups)
        command = ["sh", "-ec", f'{enter}exec "$@"', "sh"]
        command += ["systemd-nspawn", "--quiet", f"--directory={root}", f"--network-namespace-path=/run/netns/{self.space}"]
        command += [f"--bind-ro={source.resolve()}:{target}" for target, source in mounts.items()]
        command += ["--capability=CAP_NET_ADMIN", "--register=no", "--keep-unit", "--boot", "--console=pipe"]
        with open(directory / f"{name}.log", "w", encoding="utf-8") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def end(self):
        stop(self.process)
        for group in self.groups:
            for directory, _, _ in os.walk(group, topdown=False):
                os.rmdir(directory)

    def ssh(self, script):
        command = ["ip", "netns", "exec", BRIDGE, "ssh", "-q", "-i", self.key, "-o", "StrictHostKeyChecking=no"]
        command += ["-o", "UserKnownHostsFile=/dev/null", f"root@{self.address}", f"timeout {BLOCK_SECONDS} bash -e -o pipefail 2>&1"]
        return subprocess.run(command, input=script, text=True, capture_output=True, check=False)

    def until_booted(self):
        for _ in range(300):
            if self.ssh("true").returncode == 0:
                return
            time.sleep(0.2)
        sys.exit(f"FAILED: {self.name} does not answer")


def stop(process):
    process.terminate()
    process.wait()


def start_store(directory):
    (directory / "store/lake").mkdir(parents=True)
    command = ["ip", "netns", "exec", BRIDGE, os.environ.get("LIBRA_TEST_MINIO", "minio"), "server", "store"]
    command += ["--quiet", "--certs-dir", "certs", "--address", f"{OUTSIDE}:9000"]
    return subprocess.Popen(command, cwd=directory, env=os.environ | STORE_KEYS | {"MINIO_BROWSER": "off", "MINIO_UPDATE": "off"})


@contextlib.contextmanager
def booted(release):
    """Yields the machines by name. Each has the tar file of the release in root's home."""
    tar, mounts = system()
    archive = next(release.glob("libra-*-linux-*.tar.gz"))
    with contextlib.ExitStack() as cleanup:
        directory = pathlib.Path(cleanup.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        key = directory / "key"
        run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key)
        for space in [BRIDGE, *(f"{BRIDGE}-{name}" for name in MACHINES)]:
            run("ip", "netns", "add", space)
            cleanup.callback(run, "ip", "netns", "delete", space)
        run("ip", "-n", BRIDGE, "link", "add", "bridge", "type", "bridge")
        run("ip", "-n", BRIDGE, "address", "add", f"{OUTSIDE}/24", "dev", "bridge")
        for link in ["bridge", "lo"]:
            run("ip", "-n", BRIDGE, "link", "set", link, "up")
        cleanup.callback(stop, start_store(directory))
        machines = {}
        for name, address in MACHINES.items():
            machines[name] = Machine(name, address, directory, tar, mounts, key)
            cleanup.callback(machines[name].end)
            shutil.copy(archive, directory / name / "root")
        for machine in machines.values():
            machine.until_booted()
        yield machines


def blocks():
    page = PAGE.read_text(encoding="utf-8")
    found = BLOCK.findall(page)
    if len(found) != page.count("```bash"):
        sys.exit("FAILED: each bash block must begin with `# on MACHINE`")
    return found


def run_block(machine, script, expected):
    """Returns whether the block has succeeded, and has printed the expected lines."""
    began = time.monotonic()
    done = machine.ssh(script)
    print(f"--- {machine.name}, {time.monotonic() - began:.0f} s, exit code {done.returncode}\n{script}\n{done.stdout}", flush=True)
    missing = [line for line in expected.splitlines() if line not in done.stdout.splitlines()]
    if missing:
        print("the output lacks these lines:", *missing, sep="\n")
    return done.returncode == 0 and not missing


def follow(machines, names, script, expected):
    """Runs one block on all its machines at the same time."""
    with concurrent.futures.ThreadPoolExecutor() as threads:
        results = list(threads.map(lambda name: run_block(machines[name], script, expected), names.split(", ")))
    if not all(results):
        for machine in machines.values():
            print(machine.name, machine.ssh("journalctl --quiet --lines=25 -u libra -u spark-connect -u metastore").stdout)
        sys.exit(f"FAILED on {names}")


def check_firewall(machines):
    """Each closed port must accept a coordinator, and must not answer an outsider."""
    for name, ports in CLOSED_PORTS.items():
        for port in ports:
            connect = f"timeout 3 bash -c ': < /dev/tcp/{MACHINES[name]}/{port}'"
            outsider = subprocess.run(["ip", "netns", "exec", BRIDGE, "bash", "-c", connect], check=False)
            if machines["libra-1"].ssh(connect).returncode != 0 or outsider.returncode == 0:
                sys.exit(f"FAILED: the firewall is wrong for port {port} of {name}")


def main(release):
    with booted(release) as machines:
        for block in blocks():
            follow(machines, *block)
        check_firewall(machines)
    print("every block works")


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]))

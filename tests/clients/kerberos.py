"""kerberos.py KLOG KAFKA_DIR: klog authenticates to Apache Kafka with the tickets of a KDC. Both servers listen only on loopback."""

import contextlib
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

TLS = Path(__file__).resolve().parent.parent / "tls"
REALM = "KLOG.TEST"
MODULE = "com.sun.security.auth.module.Krb5LoginModule required"
JOB_KEYTAB = "sasl.kerberos.keytab=job.keytab"
SHORT_LIFE_S = 6
DEADLINE_S = 180


def free_ports(count):
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [each.getsockname()[1] for each in sockets]


def wait_until(what, condition):
    deadline = time.monotonic() + DEADLINE_S
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(what)
        time.sleep(0.1)


def is_listening(server, port):
    if server.poll() is not None:
        raise ChildProcessError(f"{server.args[0]} exited with {server.returncode}")
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def running(command, **options):
    with subprocess.Popen(command, text=True, **options) as process:
        try:
            yield process
        finally:
            process.kill()


def run(*command, stdin="", **variables):
    """Returns the exit status, stdout and stderr as one text."""
    result = subprocess.run(command, input=stdin, env=os.environ | variables, capture_output=True, text=True, timeout=DEADLINE_S)
    return f"exit {result.returncode}\n{result.stdout}{result.stderr}"


def must(*command, **options):
    outcome = run(*command, **options)
    if not outcome.startswith("exit 0\n"):
        raise ChildProcessError(f"{command}: {outcome}")


def write(name, *lines):
    Path(name).write_text("".join(f"{line}\n" for line in lines))
    return name


def write_krb5_conf(name, port, *defaults):
    """Nothing is looked up in DNS: neither the realm, nor the KDC, nor a host."""
    no_dns = [f"{key} = false" for key in ("dns_lookup_realm", "dns_lookup_kdc", "dns_uri_lookup", "dns_canonicalize_hostname", "rdns")]
    defaults = [f"default_realm = {REALM}", 'qualify_shortname = ""', "udp_preference_limit = 1", *no_dns, *defaults]
    return write(name, "[libdefaults]", *defaults, "[realms]", f"{REALM} = {{", f"kdc = 127.0.0.1:{port}", "}")


def start_kdc(stack, port):
    here = Path.cwd()
    write_krb5_conf("krb5.conf", port)
    listeners = [f"kdc_listen = 127.0.0.1:{port}", f"kdc_tcp_listen = 127.0.0.1:{port}"]
    realm = [f"{REALM} = {{", f"database_name = {here}/principals", f"key_stash_file = {here}/stash", "}"]
    write("kdc.conf", "[kdcdefaults]", *listeners, "[realms]", *realm, "[logging]", f"default = FILE:{here}/kdc.log")
    must("kdb5_util", "create", "-s", "-P", "master")
    commands = [
        "addprinc +requires_preauth -pw secret alice",
        "addprinc -randkey kafka/localhost",
        "ktadd -k broker.keytab kafka/localhost",
        "addprinc +requires_preauth -randkey app",
        "ktadd -k stale.keytab app",
        "ktadd -k app.keytab app",
        f"addprinc -maxlife {SHORT_LIFE_S}s -randkey job",
        "ktadd -k job.keytab job",
    ]
    must("kadmin.local", stdin="\n".join(commands))
    kdc = stack.enter_context(running(["krb5kdc", "-n"], stderr=subprocess.DEVNULL))
    wait_until("the KDC listens", lambda: is_listening(kdc, port))
    return kdc


def start_kafka(stack, kafka_dir, ports):
    plain, tls, short, internal, controller = ports
    Path("broker.pem").write_text((TLS / "localhost-key.pem").read_text() + (TLS / "localhost.pem").read_text())
    listeners = {"SASL_PLAINTEXT": plain, "SASL_SSL": tls, "SHORT": short, "INTERNAL": internal, "CONTROLLER": controller}
    # As an acceptor, the broker needs no ticket of its own.
    login = f'{MODULE} useKeyTab=true storeKey=true isInitiator=false keyTab="broker.keytab" principal="kafka/localhost@{REALM}";'
    write(
        "server.properties",
        "process.roles=broker,controller",
        "node.id=1",
        f"controller.quorum.voters=1@127.0.0.1:{controller}",
        "listeners=" + ",".join(f"{name}://127.0.0.1:{port}" for name, port in listeners.items()),
        "advertised.listeners=" + ",".join(f"{name}://localhost:{port}" for name, port in listeners.items()),
        "listener.security.protocol.map=SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL,SHORT:SASL_PLAINTEXT,INTERNAL:PLAINTEXT,"
        "CONTROLLER:PLAINTEXT",
        "controller.listener.names=CONTROLLER",
        "inter.broker.listener.name=INTERNAL",
        "log.dirs=data",
        "log.cleaner.dedupe.buffer.size=2097152",
        "sasl.enabled.mechanisms=GSSAPI",
        "sasl.kerberos.service.name=kafka",
        *(f"listener.name.{name}.gssapi.sasl.jaas.config={login}" for name in ("sasl_plaintext", "sasl_ssl", "short")),
        f"listener.name.short.gssapi.connections.max.reauth.ms={SHORT_LIFE_S * 1000}",
        "ssl.keystore.type=PEM",
        "ssl.keystore.location=broker.pem",
        # The user `app` may not read the topic, which shows whom a client authenticated as.
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:ANONYMOUS;User:alice;User:job",
    )
    java = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx256m", "-cp", f"{kafka_dir}/libs/*"]
    must(*java, "kafka.tools.StorageTool", "format", "-t", "a2xvZy1rZXJiZXJvcy0wMQ", "-c", "server.properties")
    options = ["-Djava.security.krb5.conf=krb5.conf", "--sun-misc-unsafe-memory-access=allow"]
    kafka = stack.enter_context(running([*java, *options, "kafka.Kafka", "server.properties"]))
    wait_until("Kafka listens", lambda: all(is_listening(kafka, port) for port in ports))


def identities(klog, plain, tls):
    """Yields a name, a pattern and an outcome for each way to authenticate."""
    connect = [f"bootstrap.servers=localhost:{plain}", "security.protocol=SASL_PLAINTEXT"]
    secure = [f"bootstrap.servers=localhost:{tls}", "security.protocol=SASL_SSL", f"ssl.ca.location={TLS}/ca.pem"]
    write("cache", *connect, "sasl.mechanism=GSSAPI")
    consume = [klog, "consume", "orders", "-e", "-q"]
    records = r"\Aexit 0\none\ntwo\n\Z"

    yield "no ticket", "exit 1\n.*cannot authenticate.*get a ticket with 'kinit", run(*consume, "-F", "cache")
    must("kinit", "alice", stdin="secret")
    must(klog, "topic", "create", "orders", "-F", "cache")
    must(klog, "produce", "orders", "-F", "cache", stdin="one\ntwo\n")
    kcat = ["kcat", "-q", "-F", "cache", "-X", "sasl.kerberos.min.time.before.relogin=0"]
    yield "kcat reads what klog wrote", records, run(*kcat, "-C", "-t", "orders", "-e")
    yield "the ticket cache", records, run(*consume, "-F", "cache")
    yield "SASL_SSL", records, run(*consume, "-F", write("tls", *secure, "sasl.mechanism=GSSAPI"))
    yield "GSSAPI is the default", records, run(*consume, "-F", write("default", *connect, "sasl.kerberos.service.name=kafka"))
    named = write("named", *connect, f'sasl.jaas.config={MODULE} useTicketCache=true ticketCache="alice.cache";')
    yield "a cache from JAAS", records, run(*consume, "-F", named, KRB5CCNAME="absent")
    yield "another user's cache", "exit 1\n.*as 'bob'.*'kinit", run(*consume, "-F", "cache", "-X", "sasl.kerberos.principal=bob")

    before = Path("alice.cache").read_bytes()
    jaas = f'sasl.jaas.config={MODULE} useKeyTab=true storeKey=true keyTab="app.keytab" principal="app@{REALM}" serviceName=kafka;'
    keytabs = {
        "JAAS": write("java", *secure, jaas),
        "librdkafka's properties": write("librdkafka", *connect, "sasl.kerberos.keytab=app.keytab", "sasl.kerberos.principal=app"),
        "its first principal": write("first", *connect, "sasl.kerberos.keytab=app.keytab"),
    }
    for name, file in keytabs.items():
        yield f"a keytab with {name} is not alice", "exit 1\n.*TOPIC_AUTHORIZATION_FAILED", run(*consume, "-F", file)
    must(klog, "acl", "add", "read", "--user", "app", "--topic", "orders", "-F", write("jobs", *connect, JOB_KEYTAB))
    wait_until("the ACL applies", lambda: run(*consume, "-F", "first").startswith("exit 0"))
    for name, file in keytabs.items():
        yield f"a keytab with {name}", records, run(*consume, "-F", file)
    yield "a keytab leaves the ticket cache alone", "True", str(Path("alice.cache").read_bytes() == before)
    outcome = run(*consume, "-F", "java", KRB5CCNAME="absent")
    yield "a keytab creates no ticket cache", records, "created" if Path("absent").exists() else outcome
    must(klog, "profile", "set", "app", "-F", "java")
    yield "a profile, in another directory", records, run("env", "--chdir=/", *consume, "--profile", "app")


def long_job(klog, short):
    """A producer keeps one connection until its first session and its first ticket have expired."""
    job = write("job", f"bootstrap.servers=localhost:{short}", "security.protocol=SASL_PLAINTEXT", JOB_KEYTAB)
    must("kinit", "-kt", "job.keytab", "-c", "expired.cache", "job")
    log_start = len(Path("kdc.log").read_text())
    # Without retries, a connection that the broker closes after its session would fail a record.
    command = [klog, "produce", "ticks", "--create", "-F", job, "-q", "--report", r"%o\n", "-X", "retries=0", "--acks", "1"]
    with running(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as producer:
        offsets = []
        for _ in range(4 * (SHORT_LIFE_S + 4)):
            print("tick", file=producer.stdin, flush=True)
            offsets.append(producer.stdout.readline())
            time.sleep(0.25)
        rest, _ = producer.communicate(timeout=DEADLINE_S)
    expected = "".join(f"{offset}\n" for offset in range(len(offsets)))
    yield "a keytab job re-authenticates", rf"\Aexit 0\n{expected}\Z", f"exit {producer.returncode}\n{''.join(offsets)}{rest}"
    yield "a keytab job outlives its ticket", "(AS_REQ.*ISSUE.*job@.*){2}", Path("kdc.log").read_text()[log_start:]


def errors(klog, kdc, kdc_port):
    topics = [klog, "topic", "list", "-F"]
    late = ["faketime", "--exclude-monotonic", "-f", "+1h"]
    yield "an expired ticket", "exit 1\n.*ticket has expired.*new ticket with 'kinit'", run(*topics, "cache", KRB5CCNAME="expired.cache")
    outcome = run(*topics, "cache", "-X", "sasl.kerberos.service.name=kafak")
    yield "an unknown service principal", f"exit 1\n.*kafak/localhost@{REALM} not found.*check sasl.kerberos.service.name", outcome
    password = ["-X", "sasl.mechanism=PLAIN", "-X", "sasl.username=a", "-X", "sasl.password=b"]
    yield "a password", "exit 1\n.*offers GSSAPI.*sasl.mechanism=GSSAPI", run(*topics, "cache", *password)
    outcome = run(*late, *topics, "first", KRB5_CONFIG=write_krb5_conf("no-sync.conf", kdc_port, "kdc_timesync = 0"))
    yield "a clock that the KDC rejects", "exit 1\n.*Clock skew too great.*set this machine's clock", outcome
    yield "a clock that the broker rejects", "exit 1\n.*check that the clocks", run(*late, *topics, "cache")
    yield "a clock that the library corrects", "exit 0\n", run(*late, *topics, "first")
    for name, setting, pattern in [
        ("a missing keytab", "keytab=absent", "cannot read absent.*check the path"),
        ("a principal as the service name", f"service.name=kafka/localhost@{REALM}", "has a host or a realm.*the first part"),
        ("a stale keytab", "keytab=stale.keytab", "Preauthentication failed.*get a new keytab"),
        ("a keytab of another principal", "principal=alice", "app.keytab has no key for alice.*klist -k"),
        ("a file that is no keytab", "keytab=cache", "has no key for any principal"),
    ]:
        yield name, f"exit 1\n.*{pattern}", run(*topics, "first", "-X", f"sasl.kerberos.{setting}")
    write("libgssapi_krb5.so.2", "not a library")
    outcome = run(*topics, "cache", LD_LIBRARY_PATH=str(Path.cwd()))
    yield "no usable library", "exit 1\n.*cannot load.*install the package libgssapi-krb5-2", outcome
    kdc.kill()
    kdc.wait()
    yield "a KDC that is down", "exit 1\n.*Cannot contact any KDC.*check the KDC's address", run(*topics, "first")


def main(klog, kafka_dir):
    klog, kafka_dir = os.path.abspath(klog), os.path.abspath(kafka_dir)
    passed = failed = 0
    with tempfile.TemporaryDirectory() as here, contextlib.chdir(here), contextlib.ExitStack() as stack:
        os.environ.update(
            KRB5_CONFIG=f"{here}/krb5.conf",
            KRB5_KDC_PROFILE=f"{here}/kdc.conf",
            KRB5CCNAME=f"FILE:{here}/alice.cache",
            KRB5_CLIENT_KTNAME=f"FILE:{here}/absent.keytab",
            KRB5RCACHEDIR=here,
            XDG_CONFIG_HOME=here,
            XDG_DATA_HOME=here,
            PATH=f"{os.environ['PATH']}:/usr/sbin",
        )
        kdc_port, *ports = free_ports(6)
        kdc = start_kdc(stack, kdc_port)
        start_kafka(stack, kafka_dir, ports)
        for cases in identities(klog, *ports[:2]), long_job(klog, ports[2]), errors(klog, kdc, kdc_port):
            for name, pattern, outcome in cases:
                if re.search(pattern, outcome, re.DOTALL):
                    passed += 1
                    print(f"PASS kerberos: {name}", flush=True)
                else:
                    failed += 1
                    print(f"FAIL kerberos: {name} -- {outcome!r}", flush=True)
    print(f"{passed} passed, {failed} failed")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))

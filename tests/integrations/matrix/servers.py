"""PostgreSQL, a standby of it and PgBouncer, as processes on loopback."""

import os
import secrets
import shutil
import signal
import subprocess
from contextlib import closing, contextmanager
from itertools import count
from pathlib import Path

import psycopg
import sqlalchemy as sa

from bench.engines.servers import HOST, _unprivileged_account
from cluster.local.ports import free_ports
from fusee.integrations.sqlalchemy import metadata
from tests.support.waiting import wait_until

DATABASE = "shop"
PASSWORD = secrets.token_hex(16)
SETTINGS = {
    "listen_addresses": HOST,
    "unix_socket_directories": "",
    "max_connections": 300,
    "shared_buffers": "32MB",
    "autovacuum": "off",
    "timezone": "UTC",
    "fsync": "off",  # The tests end processes, and the kernel keeps what those have written.
}
PGBOUNCER = """\
[databases]
* = host={host} port={target}
[pgbouncer]
listen_addr = {host}
listen_port = {port}
unix_socket_dir =
auth_type = md5
auth_file = {directory}/users.txt
pool_mode = transaction
server_round_robin = 1
server_login_retry = 0
"""
_numbers = count()


def url_of(port, database):
    return f"postgresql://postgres:{PASSWORD}@{HOST}:{port}/{database}"


class Server:
    """A process that speaks PostgreSQL's protocol, with a directory and a port of its own."""

    def __init__(self, parent):
        self.directory = parent / f"server{next(_numbers)}"
        self.directory.mkdir(mode=0o700)
        self.account = {"cwd": "/", **_unprivileged_account(self.directory)}
        (self.port,) = free_ports(1)
        self.process = None

    def launch(self, *command):
        log = self.directory / "log"
        with log.open("ab") as output:
            self.process = subprocess.Popen(
                list(map(str, command)), stdout=output, stderr=output, **self.account
            )
        wait_until(
            self.connect,
            retry_on=psycopg.OperationalError,
            every_s=0.02,
            process=self.process,
            details=lambda: log.read_text()[-2000:],
        ).close()

    def connect(self, database="postgres"):
        return psycopg.connect(url_of(self.port, database), autocommit=True, sslmode="disable")

    def query(self, statement):
        """Execute a statement on a new connection, and return the first column of its rows."""
        with self.connect() as connection:
            return column(connection, statement)

    def end(self, number):
        if self.process is not None:
            self.process.send_signal(number)
            self.process.wait()


def column(connection, statement):
    cursor = connection.execute(statement)
    return [row[0] for row in cursor] if cursor.description else None


def end_other_sessions(connection):
    others = "FROM pg_stat_activity WHERE datname = current_database() AND pid != pg_backend_pid()"
    ended = column(connection, f"SELECT pid, pg_terminate_backend(pid) {others}")
    wait_until(lambda: not {*ended} & {*column(connection, f"SELECT pid {others}")})


class PostgreSQL(Server):
    def run(self, program, *arguments):
        command = [Path(os.environ["POSTGRESQL_HOME"], "bin", program), *arguments]
        done = subprocess.run(command, capture_output=True, text=True, check=False, **self.account)
        assert done.returncode == 0, done.stderr

    def start(self):
        flags = [f"--{name}={value}" for name, value in SETTINGS.items()]
        program = Path(os.environ["POSTGRESQL_HOME"], "bin/postgres")
        self.launch(program, "-D", self.directory / "data", "-p", self.port, *flags)

    def shut_down(self):
        """End the sessions, and send the whole log to the standby."""
        self.end(signal.SIGINT)

    def crash(self):
        self.end(signal.SIGQUIT)

    def close(self):
        self.crash()
        shutil.rmtree(self.directory)

    def configure(self, name, value):
        self.query(f"ALTER SYSTEM SET {name} = '{value}'")
        self.query("SELECT pg_reload_conf()")
        wait_until(lambda: self.query(f"SHOW {name}") == [value])


class Cluster:
    """A primary, and at times a standby. Tests share it, one after the other."""

    def __init__(self, directory):
        self.directory = directory
        self.primary, self.standby = PostgreSQL(directory), None

    def start(self):
        server = self.primary
        (password := server.directory / "password").write_text(PASSWORD)
        password.chmod(0o644)
        # With SCRAM, each of the thousands of connections would compute for milliseconds.
        server.run(
            "initdb", "--pgdata", server.directory / "data", "--username", "postgres", "--no-sync",
            "--encoding", "UTF8", "--no-locale", "--auth", "md5", "--pwfile", password,
        )  # fmt: skip
        server.start()
        server.query(f"CREATE DATABASE {DATABASE}")
        url = url_of(server.port, DATABASE).replace(":", "+psycopg:", 1)
        with sa.create_engine(url, poolclass=sa.NullPool).begin() as connection:
            metadata.create_all(connection)
            connection.exec_driver_sql("CREATE TABLE entries (name TEXT)")

    @contextmanager
    def database(self):
        """Yield the name of the database with Fusee's tables and `entries`, and then reset it."""
        try:
            yield DATABASE
        finally:
            if self.primary.process.poll() is not None:
                self.primary.start()
            if self.standby is not None:
                self.standby.close()
                self.standby = None
                self.primary.configure("synchronous_standby_names", "")
            self._reset()

    def _reset(self):
        alter = f"ALTER DATABASE {DATABASE}"
        self.primary.query(f"{alter} RESET ALL; {alter} ALLOW_CONNECTIONS true")
        with self.primary.connect(DATABASE) as connection:
            end_other_sessions(connection)
            connection.execute(f"TRUNCATE entries, {', '.join(metadata.tables)}")

    def add_standby(self, *, is_synchronous):
        self.standby = standby = PostgreSQL(self.directory)
        standby.run(
            "pg_basebackup", "--dbname", url_of(self.primary.port, "postgres"), "--no-sync",
            "--pgdata", standby.directory / "data", "--write-recovery-conf", "--checkpoint=fast",
            "--no-manifest",
        )  # fmt: skip
        standby.start()
        if is_synchronous:
            self.primary.configure("synchronous_standby_names", "*")
        state = ["streaming sync" if is_synchronous else "streaming async"]
        statement = "SELECT state || ' ' || sync_state FROM pg_stat_replication"
        wait_until(lambda: self.primary.query(statement) == state, every_s=0.02)

    def promote(self):
        """Make the standby the primary. The former one must have ended."""
        assert self.primary.process.poll() is not None
        self.primary.close()
        self.primary, self.standby = self.standby, None
        assert self.primary.query("SELECT pg_promote(wait_seconds => 240)") == [True]

    def close(self):
        for server in filter(None, (self.primary, self.standby)):
            server.close()


class PgBouncer(Server):
    """A pool in transaction mode, which gives consecutive transactions different sessions."""

    def start(self, target):
        files = {
            "users.txt": f'"postgres" "{PASSWORD}"\n',
            "pgbouncer.ini": PGBOUNCER.format(
                host=HOST, port=self.port, target=target, directory=self.directory
            ),
        }
        for name, text in files.items():
            (self.directory / name).write_text(text)
            (self.directory / name).chmod(0o644)
        # Under root it runs as another user, who may be unable to reach the installed program.
        user = ["--user", "nobody"] if self.account.pop("user", None) else []
        self.account = {"cwd": "/"}
        self.launch(os.environ["PGBOUNCER"], *user, self.directory / "pgbouncer.ini")

    def close(self):
        self.end(signal.SIGKILL)


@contextmanager
def pgbouncer(directory, target):
    """Run PgBouncer in front of a port, and yield its own."""
    with closing(PgBouncer(directory)) as server:
        server.start(target)
        yield server.port

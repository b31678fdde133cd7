/** Loading the configuration from the command line, the environment and a file. Bad input gives a one-line error. */
import * as fc from "fast-check";
import * as assert from "uvu/assert";
import type { Configuration } from "../../src/config/configuration.ts";
import type { LoadInput } from "../../src/config/load.ts";
import { loadConfiguration } from "../../src/config/load.ts";
import { suite } from "../support/suite.ts";

type Case = Partial<Pick<LoadInput, "argv" | "env">> & {
  /** File contents by absolute path. A string is the error code with which the read fails. */
  readonly files?: Readonly<Record<string, Uint8Array | string>>;
};

suite("config/load", (test) => {
  test("by default, a node listens on loopback and stores its data in ./paxlock-data", () => {
    const configuration = load({});

    assert.is(configuration.port, 6379);
    assert.equal(configuration.bind, ["127.0.0.1"]);
    assert.is(configuration.directory, "/srv/paxlock-data");
    assert.is(configuration.groups, 1);
    assert.is(configuration.password, "");
    assert.is(configuration.protectedMode, true);
    assert.is(configuration.configFile, "");
    assert.is(configuration.given.size, 0);
    assert.ok(Object.isFrozen(configuration));
  });

  test("a flag beats a variable, a variable beats the file, the file beats the default", () => {
    const files = { "/srv/paxlock.conf": text("port 3\ngroups 3\nnode-id 3\n") };
    const env = { PAXLOCK_CONFIG: "paxlock.conf", PAXLOCK_PORT: "2", PAXLOCK_GROUPS: "2" };
    const configuration = load({ argv: ["--port", "1"], env, files });

    assert.is(configuration.port, 1);
    assert.is(configuration.groups, 2);
    assert.is(configuration.nodeId, 3);
    assert.is(configuration.maxClients, 10_000);
    assert.is(configuration.configFile, "/srv/paxlock.conf");
    assert.equal([...configuration.given].sort(), ["config", "groups", "node-id", "port"]);
  });

  test("with paths-relative-to config-file, only the paths in the file start at its directory", () => {
    const lines = "dir data\nrequirepass-file password\ntls-ca-cert-file /ca.pem\n";
    const paths = (content: string): string[] => {
      const { directory, password, tlsFiles } = load({
        argv: ["--config", "etc/c", "--tls-cert-file", "cert"],
        files: {
          "/srv/etc/c": text(content),
          "/srv/etc/password": text("near"),
          "/srv/password": text("far"),
        },
      });
      return [directory, password, tlsFiles.ca, tlsFiles.cert];
    };

    assert.equal(paths(lines), ["/srv/data", "far", "/ca.pem", "/srv/cert"]);
    assert.equal(paths(`${lines}paths-relative-to config-file`), [
      "/srv/etc/data",
      "near",
      "/ca.pem",
      "/srv/cert",
    ]);
    assert.is(
      complaint(withFile("paths-relative-to /etc")),
      "line 1 of c must set paths-relative-to to config-file or working-directory",
    );
  });

  test("a file may give client commands one address line and one user", () => {
    assert.equal(load(withFile("address a:1 b:2,c:3\nuser billing")).client, {
      address: "a:1,b:2,c:3",
      user: "billing",
    });
    assert.is(complaint(withFile("address a:1\naddress b:2")), "line 2 of c sets address again");
    assert.is(complaint(withFile("address")), "line 1 of c gives address no valid value");
    assert.match(complaint(withFile("address a:1 # b:2")), "comments on their own line");
  });

  test("--bootstrap takes restore, and every spelling of yes and no", () => {
    const modes = ["restore", "yes", "TRUE", "no", "false"].map((word) => {
      const { bootstrap, awaitsRestore } = load({ argv: ["--bootstrap", word] });
      return `${bootstrap} ${awaitsRestore}`;
    });

    assert.equal(modes, ["true true", "true false", "true false", "false false", "false false"]);
  });

  test("--config beats PAXLOCK_CONFIG", () => {
    const files = { "/a": text("port 1"), "/b": text("port 2") };
    const argv = ["--config", "/b"];

    assert.is(load({ argv, env: { PAXLOCK_CONFIG: "/a" }, files }).port, 2);
  });

  test("an unmodified redis.conf loads, and all ignored lines are listed", () => {
    const lines = [
      "bind 127.0.0.1 -::1",
      "port 7000",
      "daemonize yes",
      "save 900 1",
      "save 300 10",
      'notify-keyspace-events ""',
      "tls-port 0",
      "client-output-buffer-limit normal 0 0 0",
      "appendonly no",
      "requirepass secret",
      'locale-collate ""',
    ];
    const configuration = load({
      argv: ["--config", "/redis.conf"],
      files: { "/redis.conf": text(lines.join("\n")) },
    });

    assert.equal(configuration.bind, ["127.0.0.1", "-::1"]);
    assert.is(configuration.password, "secret");
    assert.equal(configuration.ignoredLines, [
      "daemonize (line 3)",
      "save (line 4)",
      "save (line 5)",
      "client-output-buffer-limit (line 8)",
      "appendonly (line 9)",
      "locale-collate (line 11)",
    ]);
  });

  test("a file written by CONFIG REWRITE or Sentinel loads if its default user changes nothing", () => {
    // SHA-256 of "foobared", as Redis 7.0 writes it.
    const hash = "#1b58ee375b42e41f0e48ef2ff27d10a5b1f6924a9acdcdba7cae868e7adce6bf";
    const password = 'requirepass "foobared"\n';
    const start = (content: string): ReturnType<typeof load> =>
      load({ argv: ["--config", "/r"], files: { "/r": text(content) } });
    const refusal = (content: string): string =>
      complaint({ argv: ["--config", "/r"], files: { "/r": text(content) } });

    assert.equal(start("user default on nopass ~* &* +@all").ignoredLines, ["user (line 1)"]);
    start("user default on nopass sanitize-payload ~* &* +@all");
    assert.is(start(`${password}user default on ${hash} ~* &* +@all`).password, "foobared");
    // Each of these rules would change who has access.
    for (const content of [
      `user default on ${hash} ~* &* +@all`,
      `${password}user default on nopass ~* &* +@all`,
      "user default on nopass ~* &* +@all -flushall",
      "user default off nopass ~* &* +@all",
      "user other on nopass ~* &* +@all",
    ]) {
      assert.match(refusal(content), /user \(line [12]: /, content);
    }
  });

  test("directives that are new in Redis 7.4 and Valkey are ignored", () => {
    const lines = [
      "hide-user-data-from-log yes",
      "max-new-connections-per-cycle 10",
      "commandlog-request-larger-than 1048576",
      "server-cpulist 0-7:2",
      "bio-cpulist 1,3",
      "dual-channel-replication-enabled no",
      "primaryauth secret",
      "availability-zone a",
    ];
    const files = { "/r": text(lines.join("\n")) };

    assert.is(load({ argv: ["--config", "/r"], files }).ignoredLines.length, lines.length);
  });

  test("tls-cluster defaults to yes only if TLS is on and the plain port is off", () => {
    const isOn = (...argv: string[]): boolean => load({ argv }).tlsCluster;
    const [tls, alone] = [
      ["--tls-port", "6380"],
      ["--port", "0"],
    ];
    assert.equal(
      [isOn(), isOn(...alone), isOn(...tls), isOn(...tls, ...alone)],
      [false, false, false, true],
    );
    assert.is(isOn(...tls, "--tls-cluster", "yes"), true);
    assert.is(isOn(...tls, ...alone, "--tls-cluster", "no"), false);
  });

  test("aclfile, rename-command and include are rejected in one error", () => {
    const content = text(
      "save 1 1\naclfile users.acl\nrename-command FLUSHALL x\ninclude /etc/more.conf\n",
    );
    const message = complaint({ argv: ["--config", "/r"], files: { "/r": content } });

    assert.match(
      message,
      /aclfile \(line 2: .*\), rename-command \(line 3: .*\), include \(line 4: .*\);/,
    );
  });

  test("the IPv4 and IPv6 wildcard addresses can be written as in redis.conf", () => {
    assert.equal(load({ argv: ["--bind", "* -::*"] }).bind, ["*"]);
  });

  test("a flag may be written with a space or with =, and the last of several counts", () => {
    assert.is(load({ argv: ["--port=7000"] }).port, 7000);
    assert.is(load({ argv: ["--port", "1", "--port", "2"] }).port, 2);
    assert.is(load({ argv: ["--slowlog-log-slower-than", "-1"] }).slowlogMicroseconds, -1);
  });

  test("--bind can be repeated, and each value may list several addresses", () => {
    assert.equal(load({ argv: ["--bind", "::1", "--bind", "127.0.0.1"] }).bind, [
      "::1",
      "127.0.0.1",
    ]);
    assert.equal(load({ env: { PAXLOCK_BIND: "::1,127.0.0.1" } }).bind, ["::1", "127.0.0.1"]);
    const files = { "/srv/c": text("bind ::1 127.0.0.1") };
    assert.equal(load({ argv: ["--config", "c"], files }).bind, ["::1", "127.0.0.1"]);
  });

  test("variables that are not Paxlock's are not looked at", () => {
    assert.is(load({ env: { PORT: "x", PAXLOCKPORT: "y", PAX: "z" } }).port, 6379);
  });

  test("variables that Kubernetes makes for a service named paxlock are ignored", () => {
    const env = {
      PAXLOCK_PORT: "tcp://10.0.0.7:6379",
      PAXLOCK_PORT_6379_TCP: "tcp://10.0.0.7:6379",
      PAXLOCK_PORT_6379_TCP_ADDR: "10.0.0.7",
      PAXLOCK_PORT_6379_TCP_PORT: "6379",
      PAXLOCK_PORT_6379_TCP_PROTO: "tcp",
      PAXLOCK_SERVICE_HOST: "10.0.0.7",
      PAXLOCK_SERVICE_PORT: "6379",
      PAXLOCK_SERVICE_PORT_CLIENTS: "6379",
      PAXLOCK_CLIENTS_SERVICE_HOST: "10.0.0.8",
      PAXLOCK_CLIENTS_PORT: "tcp://10.0.0.8:6379",
    };

    assert.is(load({ env }).port, 6379);
    assert.is(load({ env }).given.size, 0);
  });

  test("variables that Docker makes for a linked container named paxlock are ignored", () => {
    const env = {
      PAXLOCK_NAME: "/worker/paxlock",
      PAXLOCK_PORT: "tcp://172.17.0.2:6379",
      PAXLOCK_PORT_6379_TCP: "tcp://172.17.0.2:6379",
      PAXLOCK_PORT_6379_TCP_PORT_START: "6379",
      PAXLOCK_ENV_PAXLOCK_DIR: "/var/lib/paxlock",
      PAXLOCK_ENV_npm_config_name: "x",
      PAXLOCK_1_NAME: "/worker/paxlock-1",
      PAXLOCK_1_ENV_NODE_VERSION: "22.1.0",
    };

    assert.is(load({ env }).given.size, 0);
  });

  test("a password is bytes: UTF-8 of an argument, any byte of a file, without its line end", () => {
    assert.is(load({ argv: ["--requirepass", "p\u00e4ss"] }).password, "p\xc3\xa4ss");
    const argv = ["--requirepass-file", "secret"];
    const file = (bytes: Uint8Array | string) => load({ argv, files: { "/srv/secret": bytes } });
    assert.is(file(Uint8Array.of(0x61, 0xff, 0x20, 0x0d, 0x0a)).password, "a\xff ");
    assert.is(file(text("one\n\n")).password, "one\n");
    const files = { "/srv/c": text('requirepass "\\xff b"') };
    assert.is(load({ argv: ["--config", "c"], files }).password, "\xff b");
  });

  test("white space around the password in a file is kept, with a warning that hides the password", () => {
    const file = (content: string): Configuration =>
      load({ argv: ["--requirepass-file", "/p"], files: { "/p": text(content) } });
    for (const given of ["sesame ", "sesame\t", "sesame\n", " sesame"]) {
      const { password, passwordSource, warnings } = file(`${given}\n`);
      assert.match(passwordSource, "/p (--requirepass-file), and begins or ends with white space");
      assert.is(password, given);
      assert.match(warnings.join(), "the password in /p begins or ends with white space");
      assert.not.match(warnings.join(), "sesame");
    }
    // The last byte of "à" is a no-break space in Latin-1.
    for (const given of ["a", "a b\n", "a\r\n", "voilà"]) assert.equal(file(given).warnings, []);
  });

  test("invalid input gives a one-line error with its source, value and remedy", () => {
    const cases: [Case, string][] = [
      [
        { argv: ["--prot", "1"] },
        'unknown option --prot (did you mean --port?); see "paxlock help serve"',
      ],
      [
        { env: { PAXLOCK_NAME: "node1" } },
        'unknown environment variable PAXLOCK_NAME (did you mean PAXLOCK_ZONE?); see "paxlock help serve"',
      ],
      [
        { env: { PAXLOCK_ENV_PORT: "1" } },
        'unknown environment variable PAXLOCK_ENV_PORT (did you mean PAXLOCK_TLS_PORT?); see "paxlock help serve"',
      ],
      [
        { argv: ["--hold-feature-level", "17"] },
        'unknown option --hold-feature-level (it no longer exists, so delete it: run PAXOS.UPGRADE HOLD before an upgrade that must stay reversible); see "paxlock help serve"',
      ],
      [
        { env: { PAXLOCK_REDLOCK_QUORUM: "2" } },
        'unknown environment variable PAXLOCK_REDLOCK_QUORUM (it no longer exists, so delete it: the first vote on a Redlock port takes the lock); see "paxlock help serve"',
      ],
      [
        { argv: ["--config", "c"], files: { "/srv/c": text("port 1\nRedlock-Quorum 2\n") } },
        'unknown option in line 2 of c: redlock-quorum (it no longer exists, so delete it: the first vote on a Redlock port takes the lock); see "paxlock help serve"',
      ],
      [{ argv: ["--appendonly", "yes"] }, 'unknown option --appendonly; see "paxlock help serve"'],
      [{ argv: ["-p", "1"] }, 'unknown option -p; see "paxlock help serve"'],
      [{ argv: ["--port"] }, "--port needs a value: --port <port>"],
      [{ argv: ["--dir", "--port", "1"] }, "--dir needs a value: --dir <directory>"],
      [
        { argv: ["redis.conf"] },
        'unexpected argument "redis.conf": options are written --name value; see "paxlock help serve"',
      ],
      [
        { argv: ["--port", "70000"] },
        '--port: "70000" is out of range; give a whole number from 0 to 65535',
      ],
      [
        { env: { PAXLOCK_PORT: "" } },
        'PAXLOCK_PORT: "" is not a whole number; give a whole number from 0 to 65535',
      ],
      [
        { env: { PAXLOCK_GROUP: "3" } },
        'unknown environment variable PAXLOCK_GROUP (did you mean PAXLOCK_GROUPS?); see "paxlock help serve"',
      ],
      [
        { argv: ["--port", "1"], env: { PAXLOCK_PORT: "x" } },
        'PAXLOCK_PORT: "x" is not a whole number; give a whole number from 0 to 65535',
      ],
      [{ argv: ["--config", "c"] }, "the configuration file c does not exist"],
      [
        { argv: ["--config", "c"], files: { "/srv/c": "EACCES" } },
        "the configuration file c is not readable by this user",
      ],
      [
        { argv: ["--config", "c"], files: { "/srv/c": "EISDIR" } },
        "the configuration file c is a directory, not a file",
      ],
      [
        withFile("\nprot 7000"),
        'unknown option in line 2 of c: prot (did you mean port?); see "paxlock help serve"',
      ],
      [
        withFile("config other"),
        'unknown option in line 1 of c: config (one file cannot name another); see "paxlock help serve"',
      ],
      [withFile("port"), 'line 1 of c gives port no value; write "" for an empty value'],
      [
        withFile("port 1 # one"),
        "line 1 of c gives port several values; quote a value that contains spaces, and put comments on their own line",
      ],
      [withFile("port 1\n\nport 1"), "line 3 of c sets port again; it is already set on line 1"],
      [
        withFile('dir "x'),
        "line 1 of c has an unclosed quote, or text directly after a closing quote",
      ],
      [
        withFile("maxclients 0"),
        'maxclients in line 1 of c: "0" is out of range; give a whole number from 1 to 1000000',
      ],
      [
        { argv: ["--requirepass", "a", "--requirepass-file", "b"] },
        "the password is given twice, by --requirepass and by --requirepass-file; remove one",
      ],
      [{ argv: ["--requirepass-file", "b"] }, "the password file b does not exist"],
      [
        { argv: ["--requirepass-file", "b"], files: { "/srv/b": text("\n") } },
        "the password file b is empty",
      ],
      [
        { argv: ["--requirepass-file", "b"], files: { "/srv/b": text("x".repeat(600)) } },
        "the password in b is longer than 512 bytes",
      ],
      [
        { argv: ["--output-buffer-limit", "1mb"] },
        "output-buffer-soft-limit (64mb) is above output-buffer-limit (1mb) and would never apply; lower the first or raise the second",
      ],
      [
        { argv: ["--pubsub-output-buffer-soft-limit", "33mb"] },
        "pubsub-output-buffer-soft-limit (33mb) is above pubsub-output-buffer-limit (32mb) and would never apply; lower the first or raise the second",
      ],
    ];
    for (const [input, message] of cases) assert.is(complaint(input), message);
  });

  test("peers are kept by id with canonical addresses, and the node listens at its own entry's address", () => {
    const configuration = load({
      argv: ["--node-id", "2", "--peers", "3=C.example:3,1=[::1]:1", "--peers", "2=10.0.0.2:2"],
    });

    assert.equal(configuration.peers, [
      { id: 1, address: "[::1]:1" },
      { id: 2, address: "10.0.0.2:2" },
      { id: 3, address: "c.example:3" },
    ]);
    assert.equal(configuration.peerBind, { host: "10.0.0.2", port: 2 });
    assert.is(configuration.clusterId, "paxlock");
    assert.is(configuration.join, false);
    assert.is(configuration.peerTls, null);
  });

  test("peers can be set in the file or in the environment", () => {
    const files = { "/srv/c": text("node-id 1\npeers 1=a:1 2=b:2\njoin yes\npeer-bind *:9") };
    const configuration = load({ argv: ["--config", "c"], files });

    assert.is(configuration.peers.length, 2);
    assert.is(configuration.join, true);
    assert.equal(configuration.peerBind, { host: "*", port: 9 });
    assert.is(load({ env: { PAXLOCK_PEERS: "1=a:1", PAXLOCK_NODE_ID: "1" } }).peers.length, 1);
  });

  test("an explicit cluster ID is used, and a single node has none by default", () => {
    const argv = ["--node-id", "1", "--peers", "1=a:1,2=b:2", "--cluster-id", "blue"];

    assert.is(load({ argv }).clusterId, "blue");
    assert.is(load({}).clusterId, "");
    assert.is(load({}).peerBind, null);
  });

  test("the three files of TLS between nodes are absolute paths", () => {
    const argv = [...PEERS, "--peer-tls-cert", "c", "--peer-tls-key", "/k", "--peer-tls-ca", "a"];

    assert.equal(load({ argv }).peerTls, { cert: "/srv/c", key: "/k", ca: "/srv/a" });
  });

  test("a tick is half a heartbeat, and election timeouts are whole ticks, rounded up", () => {
    const argv = ["--heartbeat-interval", "60", "--election-timeout", "1s", "--leader-lease", "1s"];
    const { tickMs, heartbeatTicks, electionTicksMin, electionTicksMax } = load({ argv });

    assert.equal({ tickMs, heartbeatTicks }, { tickMs: 30, heartbeatTicks: 2 });
    assert.equal(
      { electionTicksMin, electionTicksMax },
      { electionTicksMin: 34, electionTicksMax: 56 },
    );
  });

  test("only --leader-lease turns leases on, and the lease period covers two lost heartbeats", () => {
    const leasesOf = (...argv: string[]): unknown => {
      const { takesLeases, leaderLeaseMs, stickyMs } = load({ argv });
      return [takesLeases, leaderLeaseMs, stickyMs];
    };

    assert.equal(leasesOf(), [false, 600, 600]);
    assert.equal(leasesOf("--leader-lease", "0"), [false, 600, 600]);
    assert.equal(leasesOf("--leader-lease", "600ms"), [true, 600, 600]);
    assert.equal(leasesOf("--election-timeout", "2s"), [false, 600, 600]);
    assert.equal(leasesOf("--election-timeout", "300ms"), [false, 600, 300]);
    const slow = ["--heartbeat-interval", "500ms", "--election-timeout", "3s"];
    assert.equal(leasesOf(...slow), [false, 1_500, 1_500]);
  });

  test("by default a tick is 50 ms, an election waits 12 to 20 of them, a lease lasts 600 ms", () => {
    const configuration = load({});

    assert.is(configuration.tickMs, 50);
    assert.is(configuration.electionTicksMin, 12);
    assert.is(configuration.electionTicksMax, 20);
    assert.is(configuration.leaderLeaseMs, 600);
    assert.is(configuration.requestTimeoutMs, 5_000);
    assert.is(configuration.sessionGraceMs, 3_000);
    assert.is(configuration.sessionTimeoutMs, 5_000);
  });

  test("conflicting cluster options give a one-line error", () => {
    const peers = "1=a:1,2=b:2";
    const cases: [readonly string[], string][] = [
      [
        ["--peers", peers],
        "peers needs node-id to identify this node in the list: --node-id <number>",
      ],
      [
        ["--peers", peers, "--node-id", "3"],
        "node-id is 3, but peers (1=a:1,2=b:2) has no node 3; add it, or correct node-id",
      ],
      [
        ["--peers", "1=a:1,1=b:2"],
        '--peers: "1=a:1,1=b:2" names node 1 twice; each node needs a unique id',
      ],
      [
        ["--peers", "1=a:1,2=A:1"],
        '--peers: "1=a:1,2=A:1" gives nodes 1 and 2 the same address, a:1',
      ],
      [
        ["--peers", "a:1"],
        '--peers: "a:1" contains "a:1" without a node id; write it as 1=host:port',
      ],
      [
        ["--peers", "256=a:1"],
        '--peers: "256=a:1" contains "256=a:1", whose node id is not a whole number from 1 to 255',
      ],
      [
        ["--peers", "0=a:1"],
        '--peers: "0=a:1" contains "0=a:1", whose node id is not a whole number from 1 to 255',
      ],
      [
        ["--peers", "1=::1:7379"],
        '--peers: "1=::1:7379" holds "1=::1:7379", which has an IPv6 address without brackets; write [address]:port',
      ],
      [
        ["--peers", "1=a:99999"],
        '--peers: "1=a:99999" holds "1=a:99999", which has a port that is not from 1 to 65535',
      ],
      [
        ["--replicas", "4"],
        "replicas must be 3 or 5, not 4; a group survives one failure with 3 replicas, and two with 5",
      ],
      [
        ["--replicas", "3", "--node-id", "1", "--peers", "1=a:1,2=b:2"],
        "replicas is 3, but peers lists 2 nodes; list at least 3 nodes, or remove replicas",
      ],
      [
        ["--peers", "1=a:1", "--auto-join", "a:2"],
        "auto-join and peer-address must be set together",
      ],
      [
        ["--peers", "1=a:1", "--auto-join", "a:2", "--peer-address", "a:1", "--node-id", "1"],
        "auto-join replaces node-id and join; remove them",
      ],
      [["--join", "yes"], "join has no effect without peers; set peers, or remove join"],
      [
        ["--peer-bind", "*:1"],
        "peer-bind has no effect without peers; set peers, or remove peer-bind",
      ],
      [
        ["--otlp-endpoint", "http://a:4318"],
        "otlp-endpoint has no effect without http-port, https-port or trace-slow-commands; set one of them, or remove otlp-endpoint",
      ],
      [
        ["--trace-slow-commands", "yes"],
        "trace-slow-commands has no effect without otlp-endpoint; set otlp-endpoint, or remove trace-slow-commands",
      ],
      [
        ["--tls-cluster", "yes"],
        "tls-cluster has no effect without tls-port; set tls-port, or remove tls-cluster",
      ],
      [["--peer-bind", "*:0"], '--peer-bind: "*:0" has a port that is not from 1 to 65535'],
      [
        ["--node-id", "1", "--peers", "1=a:1", "--join", "yes"],
        "join needs peers to list the nodes of the running cluster, not only this node; add them",
      ],
      [
        [...PEERS, "--peer-tls-key", "k"],
        "peer-tls-cert, peer-tls-key and peer-tls-ca must be set together; peer-tls-cert and peer-tls-ca are missing",
      ],
      [
        ["--peer-tls-cert", "c", "--peer-tls-key", "k", "--peer-tls-ca", "a"],
        "peer-tls-cert has no effect without peers; set peers, or remove peer-tls-cert",
      ],
      [
        ["--leader-lease", "299"],
        "leader-lease (299ms) is less than three times heartbeat-interval (100ms), so two lost heartbeats would end the lease; raise the first or lower the second",
      ],
      [
        ["--election-timeout", "299"],
        "election-timeout (299ms) is less than three times heartbeat-interval (100ms), so two lost heartbeats would start an election; raise the first or lower the second",
      ],
      [
        ["--election-timeout", "500", "--leader-lease", "600"],
        "election-timeout (500ms) is below leader-lease (600ms), but no leader can be elected before the lease ends; raise the first or lower the second",
      ],
      [
        ["--session-timeout", "500", "--heartbeat-interval", "200"],
        "session-timeout (500ms) is less than three times heartbeat-interval (200ms), so clients of healthy nodes would lose their locks; raise the first or lower the second",
      ],
    ];
    for (const [argv, message] of cases) assert.is(complaint({ argv }), message);
    const many = Array.from({ length: 17 }, (_, index) => `${index + 1}=a:${index + 1}`).join(",");
    assert.match(complaint({ argv: ["--peers", many] }), /names more than 16 nodes$/);
  });

  test("a password that is refused is not shown", () => {
    const message = complaint({ env: { PAXLOCK_REQUIREPASS: "hunter2".repeat(100) } });

    assert.is(message, "PAXLOCK_REQUIREPASS: its value is longer than 512 bytes");
  });

  test("whatever the arguments are, the result is a configuration or one printable line", () => {
    const argument = fc.oneof(
      fc.string({ unit: "binary" }),
      fc.constantFrom("--port", "--port=", "--", "-", "--bind", "--dir", "-x", "--groups=3", "1"),
    );
    fc.assert(
      fc.property(fc.array(argument, { maxLength: 5 }), fc.string(), (argv, file) => {
        const files = { "/srv/c": text(file) };
        const loaded = loadConfiguration(inputOf({ argv, env: { PAXLOCK_CONFIG: "c" }, files }));
        if (!loaded.ok) assert.not.match(loaded.message, /[\p{Cc}\n]/u);
      }),
    );
  });
});

const PEERS = ["--node-id", "1", "--peers", "1=a:1,2=b:2"];

function withFile(content: string): Case {
  return { argv: ["--config", "c"], files: { "/srv/c": text(content) } };
}

function load(input: Case): Configuration {
  const loaded = loadConfiguration(inputOf(input));
  if (!loaded.ok) throw new Error(loaded.message);
  return loaded.configuration;
}

function complaint(input: Case): string {
  const loaded = loadConfiguration(inputOf(input));
  return loaded.ok ? "no complaint" : loaded.message;
}

function inputOf({ argv = [], env = {}, files = {} }: Case): LoadInput {
  return {
    argv,
    env,
    workingDirectory: "/srv",
    readFile: (path) => {
      const content = files[path] ?? "ENOENT";
      if (typeof content !== "string") return content;
      throw Object.assign(new Error(`${content}: ${path}`), { code: content });
    },
  };
}

function text(content: string): Uint8Array {
  return new TextEncoder().encode(content);
}

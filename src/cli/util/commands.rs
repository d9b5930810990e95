//! The commands of `etched util` and their flags. The parser, the help and docs/reference/util.md follow from this.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Du,
    Top,
    History,
    Undo,
    QuotaSet,
    QuotaList,
    LimitSet,
    LimitList,
    SnapshotStatus,
    SnapshotRestore,
    BackupStatus,
    BackupVerify,
    BackupCheck,
    BackupRestore,
    Preflight,
    Migrate,
    Export,
    Recover,
    Downgrade,
    LogDump,
    CheckpointDump,
}

pub(super) struct Command {
    pub action: Action,
    /// One word, or two for a command in a group.
    pub name: &'static str,
    pub operands: &'static str,
    pub summary: &'static str,
    pub details: &'static str,
    /// What follows the name.
    pub example: &'static str,
    flag_groups: &'static [&'static [Flag]],
}

impl Command {
    pub fn flags(&self) -> impl Iterator<Item = &'static Flag> + use<> {
        self.flag_groups.iter().copied().flatten()
    }

    pub fn synopsis(&self) -> String {
        format!("etched util {} {}", self.name, self.operands).trim_end().to_owned()
    }
}

pub(super) struct Flag {
    pub name: &'static str,
    /// The placeholder of its value. `None` for a switch, which also takes `=true` and `=false`.
    pub value: Option<&'static str>,
    pub help: &'static str,
}

const fn value(name: &'static str, value: &'static str, help: &'static str) -> Flag {
    Flag { name, value: Some(value), help }
}

const fn switch(name: &'static str, help: &'static str) -> Flag {
    Flag { name, value: None, help }
}

/// One line for each command.
pub(in crate::cli) fn overview() -> String {
    COMMANDS.iter().map(|command| format!("  {:38}{}\n", command.synopsis(), command.summary)).collect()
}

/// Those of etcdctl. Each is also read from its variable, such as `ETCDCTL_ENDPOINTS`.
pub(super) const CLIENT: &[Flag] = &[
    value("endpoints", "URLS", "Client URLs, separated by commas (default 127.0.0.1:2379)"),
    value("cacert", "FILE", "CAs that verify the members' certificates"),
    value("cert", "FILE", "Client certificate"),
    value("key", "FILE", "Private key of the client certificate"),
    value("user", "NAME[:PASSWORD]", "User to log in as; a missing password is prompted for"),
    value("password", "PASSWORD", "Password of --user"),
    value("auth-jwt-token", "TOKEN", "Token to use instead of --user"),
    switch("insecure-skip-tls-verify", "Do not verify the members' certificates"),
    switch("insecure-transport", "With =false, endpoints without a scheme always use TLS"),
    value("discovery-srv", "DOMAIN", "Find the endpoints in the SRV records of this domain"),
    value("discovery-srv-name", "NAME", "Suffix of the service name in those records"),
    switch("insecure-discovery", "Only true, the default, is supported"),
    value("dial-timeout", "DURATION", "Time limit for a connection (default 2s)"),
    value("command-timeout", "DURATION", "Time limit for a response (default 5s to 1m, by command)"),
    switch("debug", "Ignored"),
    value("keepalive-time", "DURATION", "Ignored"),
    value("keepalive-timeout", "DURATION", "Ignored"),
    value("write-out", "FORMAT", "simple (default) or json; table is the same as simple"),
];

const GROUPING: &[Flag] = &[
    value("prefix", "PREFIX", r"Count only keys that begin with this; \xNN stands for a byte"),
    value("depth", "N", "Levels of prefixes below --prefix (default 2, at most 32)"),
    value("separator", "BYTE", "The character that ends a level (default /)"),
    value("limit", "N", "Rows of each list (default 20, at most 200)"),
];

/// Those of the commands that write a data directory.
const NEW_DIRECTORY: &[Flag] = &[
    value("data-dir", "DIR", "The new data directory, which must be empty or missing"),
    value("wal-dir", "DIR", "Separate directory for its write-ahead log"),
    value("name", "NAME", "Name of the new member"),
    value("initial-advertise-peer-urls", "URLS", "Its peer URLs"),
    value("initial-cluster", "NAME=URL,...", "All members of the new cluster"),
    value("initial-cluster-token", "TOKEN", "Token of the new cluster"),
    value("bump-revision", "N", "Raise the revision by at least N; 0 keeps it and the history"),
    switch("mark-compacted", "Has no effect, because a raised revision is always compacted"),
];

const BACKUP_KEY: &[Flag] =
    &[value("backup-key-file", "FILES", "Keys of an encrypted backup, separated by commas")];

const BACKUP_CLUSTER: &[Flag] =
    &[value("cluster-id", "ID", "The cluster, in hexadecimal, if the backup has several")];

const BACKUP: &[Flag] = &[value("backup", "URL", "A continuous backup, as in --backup-url")];

const PREFIX: &[Flag] =
    &[value("prefix", "PREFIX", r"All keys that begin with this, instead of KEY; \xNN stands for a byte")];

const DISCARD_V2: &[Flag] = &[switch("discard-v2", "Leave the data of the v2 API behind")];

pub(super) const COMMANDS: &[Command] = &[
    Command {
        action: Action::Du,
        name: "du",
        operands: "[ENDPOINT|DIR|FILE]",
        summary: "Show what fills the store, by prefix",
        details: "Reads a running member, a data directory or a snapshot file, of Etched or of etcd. \
                  Without an operand, it uses --endpoints. A running etcd sends a whole snapshot, which \
                  needs space in TMPDIR. A member needs the role etched:inspect, or permission to read --prefix. \
                  Flags that etcdctl has are also read from its ETCDCTL_ variables.",
        example: "--endpoints=http://127.0.0.1:2379 --prefix=/registry/ --depth=1",
        flag_groups: &[GROUPING, CLIENT],
    },
    Command {
        action: Action::Top,
        name: "top",
        operands: "",
        summary: "Show the members, and the load by client and by prefix",
        details: "In a terminal, the keys r, e, i, o, k and w sort by a column, + and - change the depth, \
                  p pauses, and q quits. With --count, with JSON or without a terminal, it prints samples \
                  instead. It needs the role etched:inspect. Flags that etcdctl has are also read from its ETCDCTL_ variables.",
        example: "--endpoints=http://127.0.0.1:2379 --sort=out",
        flag_groups: &[
            &[
                value("interval", "DURATION", "Length of a sample (default 2s, from 100ms to 1m)"),
                value("count", "N", "Print N samples and exit, or never exit with 0 (default 1)"),
                value("sort", "COLUMN", "requests (default), errors, in, out, keys or watchers"),
                switch("cluster", "With =false, ask only --endpoints and not the other members"),
            ],
            GROUPING,
            CLIENT,
        ],
    },
    Command {
        action: Action::History,
        name: "history",
        operands: "[KEY]",
        summary: "Show who has changed a key or a prefix, and when",
        details: "Lists one row for each revision. It needs permission to read the keys. Revisions that are compacted \
                  come from --backup; without --endpoints, all do. A POINT is a revision, a time such as \
                  2026-01-31T12:00:00Z, or an age such as 30m.",
        example: "--prefix=/registry/secrets/ --since=30m --deletes",
        flag_groups: &[
            PREFIX,
            &[
                value("since", "POINT", "Leave out earlier writes"),
                value("until", "POINT", "Leave out later writes"),
                switch("deletes", "List only revisions that have deleted a key"),
                value("limit", "N", "List the newest N rows (default 100, at most 10000)"),
            ],
            BACKUP,
            BACKUP_KEY,
            BACKUP_CLUSTER,
            CLIENT,
        ],
    },
    Command {
        action: Action::Undo,
        name: "undo",
        operands: "[KEY]",
        summary: "Return a key or a prefix to an earlier state",
        details: "Shows what would change, and writes it with --yes. It reads the cluster's history, or else only \
                  --backup, and needs permission to read and write the keys. The same command resumes after an \
                  interruption. A POINT is a revision, a time such as 2026-01-31T12:00:00Z, or an age such as 30m.",
        example: "--prefix=/registry/secrets/ --revert=802 --yes",
        flag_groups: &[
            PREFIX,
            &[
                value("at", "POINT", "The state to return to"),
                value("revert", "FIRST[-LAST]", "Take back only what these revisions have changed"),
                switch("yes", "Write the changes"),
                switch("overwrite", "Also set back or remove keys that were written since"),
                switch("without-lease", "Restore keys whose lease is gone, without a lease"),
                value("to-prefix", "PREFIX", "Write to this prefix, or key, instead"),
                value("to-endpoints", "URLS", "Write to this cluster instead, which may be etcd"),
                value("to-user", "NAME[:PASSWORD]", "As --user, for that cluster"),
                value("to-cacert", "FILE", "As --cacert, for that cluster"),
                value("to-cert", "FILE", "As --cert, for that cluster"),
                value("to-key", "FILE", "As --key, for that cluster"),
            ],
            BACKUP,
            BACKUP_KEY,
            BACKUP_CLUSTER,
            CLIENT,
        ],
    },
    Command {
        action: Action::QuotaSet,
        name: "quota set",
        operands: "PREFIX",
        summary: "Limit the bytes or keys under a prefix",
        details: "Needs the role root. A quota that is not named stays as it is, and the value none removes one.",
        example: "/tenants/a/ --bytes=500MB --keys=100000",
        flag_groups: &[
            &[
                value("bytes", "SIZE", "Live keys and their history, as du counts them"),
                value("keys", "N", "Live keys"),
            ],
            CLIENT,
        ],
    },
    Command {
        action: Action::QuotaList,
        name: "quota list",
        operands: "",
        summary: "Show the quotas and their use",
        details: "Without the role etched:inspect, it shows those of the prefixes that the user may read.",
        example: "-w json",
        flag_groups: &[CLIENT],
    },
    Command {
        action: Action::LimitSet,
        name: "limit set",
        operands: "USER",
        summary: "Limit or suspend a user",
        details: "Needs the role root. A limit that is not named stays as it is, and the value none removes one. \
                  Limits apply while authentication is enabled.",
        example: "alice --requests=200 --bytes=2MB --leases=5000 --watchers=2000",
        flag_groups: &[
            &[
                value("requests", "N", "Requests per second on each member"),
                value("bytes", "SIZE", "Bytes per second on each member, in both directions"),
                value("leases", "N", "Leases in the cluster"),
                value("watchers", "N", "Watchers on each member"),
                value("access", "ACCESS", "full, read-only or suspended"),
            ],
            CLIENT,
        ],
    },
    Command {
        action: Action::LimitList,
        name: "limit list",
        operands: "",
        summary: "Show the limits of users and their use",
        details: "Rates and watchers are those of the member that responds. Without the role etched:inspect, it \
                  shows only the user's own limits.",
        example: "-w json",
        flag_groups: &[CLIENT],
    },
    Command {
        action: Action::SnapshotStatus,
        name: "snapshot status",
        operands: "FILE",
        summary: "Print the summary of a snapshot",
        details: "Prints the hash, the revision, the number of keys, the size and the storage version, as \
                  etcdutl does.",
        example: "backup.db -w table",
        flag_groups: &[&[value("write-out", "FORMAT", "simple (default), fields, json or table")]],
    },
    Command {
        action: Action::SnapshotRestore,
        name: "snapshot restore",
        operands: "FILE",
        summary: "Create a data directory from a snapshot",
        details: "The snapshot may come from Etched or from etcd. Run it once for each member of the new \
                  cluster. Its first start raises the revision, so that clients resync.",
        example: "backup.db --data-dir=/var/lib/etched",
        flag_groups: &[
            NEW_DIRECTORY,
            &[
                switch("skip-hash-check", "Accept a copy of a database file, which has no hash"),
                value("initial-memory-map-size", "BYTES", "Ignored"),
            ],
        ],
    },
    Command {
        action: Action::BackupStatus,
        name: "backup status",
        operands: "URL",
        summary: "Print what a continuous backup can restore",
        details: "Lists the first and last time and revision of each cluster in the backup.",
        example: "s3://backups/etched",
        flag_groups: &[BACKUP_KEY],
    },
    Command {
        action: Action::BackupVerify,
        name: "backup verify",
        operands: "URL",
        summary: "Replay a continuous backup to check that it restores",
        details: "Writes nothing, and exits with code 1 if a part does not restore.",
        example: "file:///mnt/backups/etched",
        flag_groups: &[BACKUP_KEY, BACKUP_CLUSTER],
    },
    Command {
        action: Action::BackupCheck,
        name: "backup check",
        operands: "URL",
        summary: "Check that the last few minutes can be restored",
        details: "Replays the newest restore point, and exits with code 1 unless it is younger than --max-age or \
                  has all writes of the cluster at --endpoints. Without --endpoints, only its age counts.",
        example: "s3://backups/etched --endpoints=http://127.0.0.1:2379 --max-age=5m",
        flag_groups: &[
            &[value("max-age", "DURATION", "The writes that may be missing (default 5m)")],
            BACKUP_KEY,
            BACKUP_CLUSTER,
            CLIENT.split_at(CLIENT.len() - 1).0,
        ],
    },
    Command {
        action: Action::BackupRestore,
        name: "backup restore",
        operands: "URL",
        summary: "Create a data directory from a continuous backup",
        details: "Run it once for each member of the new cluster, with the same --at. Its first start \
                  raises the revision, so that clients resync. With --members-file, it can run before \
                  every start: only the first listed member restores, and only while all are empty.",
        example: "s3://backups/etched --at=2026-01-31T12:00:00Z --data-dir=/var/lib/etched",
        flag_groups: &[
            &[value("at", "REVISION|TIME", "The state to restore (default: the newest)")],
            BACKUP_KEY,
            BACKUP_CLUSTER,
            NEW_DIRECTORY,
            &[
                value("members-file", "FILE", "The members' --members-file, instead of the peer URLs"),
                value("cacert", "FILE", "CAs that verify the peer ports of those members"),
                value("cert", "FILE", "Client certificate for those ports"),
                value("key", "FILE", "Private key of the client certificate"),
            ],
        ],
    },
    Command {
        action: Action::Preflight,
        name: "preflight",
        operands: "ETCD_FLAGS...",
        summary: "Check a running etcd before a takeover",
        details: "Run it on etcd's machine, with all of etcd's flags and environment variables. It changes \
                  nothing, and exits with code 1 if the takeover must wait.",
        example: "--config-file=/etc/etcd/etcd.yaml",
        flag_groups: &[&[
            value("cacert", "FILE", "CAs that verify etcd's client port"),
            value("cert", "FILE", "Client certificate for that port"),
            value("key", "FILE", "Private key of the client certificate"),
        ]],
    },
    Command {
        action: Action::Migrate,
        name: "migrate",
        operands: "ETCD_DATA_DIR...",
        summary: "Create a data directory from that of a stopped etcd",
        details: "Of several directories, it takes the one with the newest log. The member's name and URLs \
                  default to etcd's. The revision is raised only if acknowledged writes may be missing.",
        example: "/var/lib/etcd --data-dir=/var/lib/etched",
        flag_groups: &[
            NEW_DIRECTORY,
            &[
                switch("force-new-cluster", "Ignore etcd's list of members"),
                value("etcd-wal-dir", "DIR", "The value of etcd's --wal-dir"),
                switch("ignore-log", "Read only etcd's database, which may lack the last writes"),
                switch("enable-v2", "Import the store of the v2 API even if it has no data"),
            ],
            DISCARD_V2,
        ],
    },
    Command {
        action: Action::Export,
        name: "export",
        operands: "DIR...",
        summary: "Write a snapshot that etcd can restore",
        details: "Reads the directories of stopped members. With those of a majority, the snapshot has \
                  every acknowledged write.",
        example: "/var/lib/etched --output=export.db",
        flag_groups: &[&[value("output", "FILE", "The new snapshot file (required)")], DISCARD_V2],
    },
    Command {
        action: Action::Recover,
        name: "recover",
        operands: "DIR...",
        summary: "Recover the data of stopped or damaged members",
        details: "Without flags, it compares the directories, changes nothing, and prints the next step. \
                  With --data-dir, it creates a new cluster from the newest data. Its first start raises \
                  the revision, so that clients resync.",
        example: "/var/lib/etched --data-dir=/var/lib/etched-new",
        flag_groups: &[
            NEW_DIRECTORY,
            &[
                switch("keep-uncertain", "Keep the keys that a lost write may have changed"),
                switch("truncate-log", "Cut the damaged end off the log in DIR, and keep a copy"),
            ],
        ],
    },
    Command {
        action: Action::Downgrade,
        name: "downgrade",
        operands: "DIR",
        summary: "Explain how to convert a data directory to format 2",
        details: "Releases 0.1.1 and 0.1.2 need this format. Only 0.1.4 writes it, so go back to \
                  that release, and run this command with it.",
        example: "/var/lib/etched",
        flag_groups: &[],
    },
    Command {
        action: Action::LogDump,
        name: "log dump",
        operands: "DIR",
        summary: "Print the write-ahead log as JSON",
        details: "Prints one object per line, including keys and values. Exits with code 1 if the log is \
                  damaged.",
        example: "/var/lib/etched",
        flag_groups: &[],
    },
    Command {
        action: Action::CheckpointDump,
        name: "checkpoint dump",
        operands: "DIR",
        summary: "Print the checkpoint of a stopped member as JSON",
        details: "Prints one object per line, including keys and values. Exits with code 1 if the \
                  checkpoint is damaged.",
        example: "/var/lib/etched",
        flag_groups: &[],
    },
];

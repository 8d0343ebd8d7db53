"""The diagnostics about disks, networks, clocks, groups, servers and backups."""

from fusee.base.diagnostics.entry import Diagnostic

ENTRIES = (
    Diagnostic(
        "recovery-report",
        "Recovery has found and handled something unusual in the log.",
        "Read the message. If it names damage, check the disk.",
    ),
    Diagnostic(
        "damaged-log",
        "A part of the log or of the superblock was damaged. A group rewrites it from another"
        " copy, and says when it has.",
        "Check the disk, and replace it if this repeats.",
    ),
    Diagnostic(
        "disk-full",
        "The disk of the data directory is nearly full. A standalone engine, a standalone server"
        " or a primary then refuses starts.",
        "Free space on the disk or enlarge it, but delete no file of the data directory. Also"
        " check its quota and its inodes.",
        per="shortage",
        lines_max=10,
    ),
    Diagnostic(
        "log-segment-delayed",
        "The next segment of the log cannot be created yet, so writes may wait.",
        "Free space or file descriptors.",
        per="engine",
        again_s=3_600,
    ),
    Diagnostic(
        "store-rebuilt",
        "The run store is unusable, and is rebuilt from the log or fetched from another replica.",
        "Check the disk.",
    ),
    Diagnostic(
        "store-unreadable",
        "A part of the run store cannot be read, so limits, queues, stored calls or the audit"
        " trail do not work.",
        "Replace the replica. If there are no other replicas, restore the directory from its"
        " backup.",
    ),
    Diagnostic(
        "store-behind",
        "The run store is far behind the log, and makes no progress.",
        "Check its disk.",
    ),
    Diagnostic(
        "checkpoint-failed",
        "A copy of the run store for another replica could not be made, used or removed.",
        "Free space, and check the disk if this repeats.",
    ),
    Diagnostic(
        "view-history-lost",
        "A replica cannot read or write its list of view changes. Only that list is affected.",
        "Check the disk and the directory's permissions.",
    ),
    Diagnostic(
        "deploy-check-failed",
        "This build cannot continue some open runs or schedules. A replica or a worker gets no"
        " work while another can serve, and a standalone engine does not open.",
        "Roll back, deploy code that can continue them, or run `fusee cluster accept-build`.",
    ),
    Diagnostic(
        "deploy-check-incomplete",
        "A deploy check cannot read its files or some runs, or the server is too old for it.",
        "Read the message. Check the disk, or upgrade the server before its workers.",
        per="text",
    ),
    Diagnostic(
        "awaiting-group",
        "A replica belongs to no group yet.",
        "Run `fusee cluster init`, `replace` or `grow`, as the message says.",
    ),
    Diagnostic(
        "replica-replaced",
        "This replica was replaced or removed, and no longer takes part.",
        "Once the group has a primary, shut it down for good.",
    ),
    Diagnostic(
        "replica-fault",
        "A replica has reported a fault of its own.",
        "See `fusee cluster status`.",
    ),
    Diagnostic(
        "failover",
        "The group has a new primary, because the former one failed.",
        "Find out from the former primary's log why it did.",
    ),
    Diagnostic(
        "unhealthy-primary",
        "The primary is unhealthy, and hands over to another replica.",
        "Correct the problem that the message names.",
    ),
    Diagnostic(
        "no-quorum",
        "This replica cannot reach a majority of its group, so runs and calls wait.",
        "Start the missing replicas, or repair the network.",
    ),
    Diagnostic(
        "connection-refused",
        "A connection between two of Fusee's processes was refused.",
        "Correct the certificate, the name or the release that the message names.",
        per="reason and host",
        lines_max=32,
    ),
    Diagnostic(
        "certificate-expiring",
        "A certificate expires soon.",
        "Renew it. Fusee uses the new files without a restart.",
        per="certificate",
        again_s=86_400,
    ),
    Diagnostic(
        "certificate-rejected",
        "The renewed certificate files cannot be used, so the old ones stay in use.",
        "Correct the files.",
    ),
    Diagnostic(
        "clock-jumped",
        "The clock has jumped ahead. The engine ignores that for ten minutes, and then follows it.",
        "If the clock is wrong, repair it at once.",
    ),
    Diagnostic(
        "clock-apart",
        "A replica's clock differs from those of its group.",
        "Synchronize the clocks.",
        per="replica and direction",
        again_s=3_600,
    ),
    Diagnostic(
        "clock-corrected",
        "An operator has set the time of the group back.",
        "Nothing.",
    ),
    Diagnostic(
        "operator-action",
        "Someone has taken an action that leaves no run to show it, such as a deletion.",
        "Nothing. The line supplements the audit trail, which is bounded.",
    ),
    Diagnostic(
        "token-revoked",
        "The token file has changed, and some tokens are no longer valid.",
        "Nothing.",
    ),
    Diagnostic(
        "connections-not-accepted",
        "The web server or the admin socket has too many connections, or the process has too few"
        " file descriptors.",
        "Raise the limit on open files, or close idle connections.",
        per="reason",
        again_s=60,
    ),
    Diagnostic(
        "socket-recreated",
        "A server's Unix socket was deleted, and the server has created it again.",
        "Keep cleaners of old files out of its directory.",
    ),
    Diagnostic(
        "server-unreachable",
        "A worker or client has lost its server, or reaches none. Calls wait meanwhile.",
        "Check the server and the network.",
    ),
    Diagnostic(
        "worker-lost",
        "A worker has lost its shards without releasing them. Other workers take its runs.",
        "Find out from its log why it ended or fell silent.",
    ),
    Diagnostic(
        "slow-worker",
        "A worker's event loop keeps running seconds late, so other workers take its shards.",
        "Give it more CPU time, or move blocking calls off its event loop.",
    ),
    Diagnostic(
        "worker-restarted",
        "A worker process of `fusee run` has ended, or had to be killed.",
        "Find out from its log why.",
    ),
    Diagnostic(
        "restored-and-paused",
        "The directory was restored from a backup, and no run goes on until an operator resumes"
        " it.",
        "Check the runs, and then run `fusee backup resume`.",
    ),
    Diagnostic(
        "backup-behind",
        "The engine closes before its last batches are in the backup.",
        "Open it again, so that it uploads them.",
    ),
    Diagnostic(
        "backup-gap",
        "The backup lacks some batches, and no point among them can be restored.",
        "Raise `backup.backlog_bytes`, or shorten outages of the object store.",
    ),
    Diagnostic(
        "backup-not-pruned",
        "Expired backups could not be deleted.",
        "Allow the credentials to delete objects.",
    ),
)

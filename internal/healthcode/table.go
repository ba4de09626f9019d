package healthcode

// severity says how much a finding matters, in the words of docs/reference/health.md.
type severity string

const (
	problem       severity = "Problem"
	warning       severity = "Warning"
	note          severity = "Note" // a warning that needs no action
	backupWarning severity = "Warning, or a problem with `--backups`"
)

// topic is a heading of docs/reference/health.md.
type topic string

const (
	noAnswer   topic = "A node does not answer"
	notServing topic = "A node does not serve"
	members    topic = "Members and replicas"
	keys       topic = "Keys"
	lostData   topic = "Lost data"
	backups    topic = "Backups and restores"
	space      topic = "Space"
	auditLog   topic = "The audit log"
	callers    topic = "Callers"
	clocks     topic = "Clocks and certificates"
	upgrades   topic = "Upgrades"
)

type row struct {
	name     string // never changes once it is released
	severity severity
	topic    topic
	meaning  string // in Markdown
	remedy   string // in Markdown
}

// table describes every code. docs/reference/health.md is generated from it.
var table = [count]row{
	Unreachable: {"unreachable", problem, noAnswer,
		"The command got no answer from the address that it called.",
		"Start the node, or name the operator port of another node with `--addr`."},
	NodeDown: {"node-down", problem, noAnswer,
		"A member of the cluster does not answer the node that you asked.",
		"Start it, or repair the network or its DNS name. If it is gone for good, and no shard needs it for its majority, [remove it](../operate/recovery.md#one-machine-is-gone) with `nodes remove NAME --dead`."},
	LinkDown: {"link-down", problem, noAnswer,
		"Two nodes run, but one cannot connect to the cluster port of the other.",
		"[Open that port](../operate/routine.md#a-closed-cluster-port) in the firewalls between them, or correct `cluster.advertise`."},
	DiskSlow: {"disk-slow", warning, noAnswer,
		"An fsync takes over 100 ms on a node, or four times as long as on most others. Writes may be slow. " +
			"Reads go on, but some [wait for their budget](../govern/budgets.md#which-requests-wait).",
		"Give the disk more IOPS, or [replace the node](../operate/routine.md#a-slow-node)."},
	NodeStalling: {"node-stalling", warning, noAnswer,
		"A node's process, disk or network has stood still several times within 90 seconds.",
		"Check that machine's load, swap, disk and network, or [replace the node](../operate/routine.md#a-slow-node)."},
	NodeSlow: {"node-slow", problem, noAnswer,
		"Two nodes run and the cluster port is open, but calls between them time out.",
		"Reduce the load of both machines, or give the nodes more processor time. Check also for swapping, and for a network or a proxy that loses data."},
	CutOff: {"cut-off", problem, noAnswer,
		"A node refuses requests, because it cannot reach a majority of the nodes that vote.",
		"Start the other nodes, or repair the network. If they are gone for good, [recover](../operate/recovery.md#two-of-three-machines-are-gone)."},
	NoMajority: {"no-majority", problem, noAnswer,
		"Most replicas of a shard or of the directory cannot be reached, so it has lost its quorum and does not serve.",
		"Bring those nodes back. If they are gone for good, [recover](../operate/recovery.md)."},

	Starting: {"starting", problem, notServing,
		"A node is loading its data, or waits for something that the finding names.",
		"Wait, or remove the cause that the finding names. Most nodes must run before any can finish its start."},
	Stopping: {"stopping", problem, notServing,
		"A node is shutting down.",
		"Start it again when its process has ended."},
	Removed: {"removed", problem, notServing,
		"The node that you asked was removed from the cluster.",
		"Ask another node."},
	Empty: {"empty", problem, notServing,
		"The node's folder is empty, so it belongs to no cluster yet.",
		"Run `node join` there, or `node init` for the first node of a new cluster."},
	KeptOut: {"kept-out", problem, notServing,
		"The other nodes refuse a node that wants to come back, usually because its address has changed.",
		"Correct its `cluster.advertise`. If you have moved it, [register the new address](../operate/routine.md#move-nodes-to-new-addresses)."},
	NotReady: {"not-ready", problem, notServing,
		"A node refuses requests for a reason that this version of the command does not know.",
		"If that lasts, read the node's log."},

	NodesMissing: {"nodes-missing", problem, members,
		"Fewer nodes are usable than you asked for with `--nodes`.",
		"Start the missing nodes. A new one needs [a join token](../operate/routine.md#add-a-node)."},
	NoLeader: {"no-leader", problem, members,
		"A shard or the directory is electing a leader.",
		"Wait a few seconds."},
	CatchingUp: {"catching-up", problem, members,
		"Replicas are being copied or moved, are about to be moved, or are behind their leader. With `--wait`, it also means that a node is building its search index after a start.",
		"Wait, and follow the progress with `shards list`, or in the finding for an index. If there is none, check that node's disk and log."},
	ReplicasMissing: {"replicas-missing", problem, members,
		"A shard has fewer replicas than it should, because nodes are down or have no room.",
		"Start the nodes, or [add the memory or the nodes](../operate/routine.md#nearly-full) that the finding names. The cluster then makes the replicas by itself."},
	ReplicaStopped: {"replica-stopped", problem, members,
		"A node has taken one of its replicas out of service, usually because its memory or its disk is full.",
		"Remove the cause that the finding names, and the node starts the replica again within about a minute. For more memory, raise `memory.limit` and restart the node."},
	WritesRefused: {"writes-refused", problem, members,
		"A shard has refused all writes for a minute, and no other finding explains that. The finding has the last error.",
		"Remove the cause that the error or the log of the shard's leader names, such as snapshots that cannot be written. " +
			"Meanwhile, `nodes drain NAME --leaders-only` lets another node lead."},
	NoRedundancy: {"no-redundancy", warning, members,
		"The cluster cannot lose a node, because it has fewer than three, or `cluster.replication` is 1. With one node or one replica, this is a note.",
		"[Join nodes](../operate/routine.md#add-a-node) until there are three. With one replica, drain a node before you stop it."},
	ZoneMajority: {"zone-majority", warning, members,
		"The cluster has three zones or more, but a shard or the directory has most of its voters in one of them, and would stop with that zone.",
		"Start or join a node in the zone that needs room, or raise `memory.limit` there. The cluster then moves the replicas by itself, once all nodes run. For the directory, drain the node that the finding names, and then cancel the drain."},
	MemoryOnly: {"memory-only", note, members,
		"`recovery.mode` is `none`, so no person is stored on a disk. If all nodes stop, everybody is lost.",
		"If you did not choose that, [put the logs on disk](../operate/upgrade.md#3-put-the-logs-on-disk)."},
	Draining: {"draining", warning, members,
		"A node was told to give its replicas or its leaderships to other nodes.",
		"[Remove the node](../operate/routine.md#remove-a-node) once it is empty, or run `nodes drain NAME --cancel`."},
	Unwiped: {"unwiped", warning, members,
		"The disk of a node that was removed, replaced or restored may still hold encrypted files, which erasures do not reach.",
		"Keep that disk while a shard is stopped, lacks a replica or has a loss. Then save its audit log, wipe it, and run `nodes wiped NAME`. In a rehearsal, ignore this, because the original uses that disk."},

	Sealed: {"sealed", problem, keys,
		"A node runs, but does not have the keys, or somebody has sealed the cluster.",
		"Running nodes give it the keys by themselves. If most nodes have stopped, or after `seal`, the custodians must [unseal the cluster](../operate/keys.md#unseal-the-cluster)."},
	NodeWaits: {"node-waits", problem, keys,
		"A node is new, or was down for longer than `cluster.handover_window`, so it gets no keys until a custodian agrees.",
		"A custodian [admits it](../operate/keys.md#admit-a-node), with the fingerprint from its log."},
	Permissions: {"permissions", warning, keys,
		"Other users of the machine have access to a file or folder of the node that should be private.",
		"Change its permissions as the finding says."},
	ShareFiles: {"share-files", warning, keys,
		"A node has shares in files, or gets them from commands. This is a note, unless those shares have been replaced since.",
		"Guard that machine as you would guard the shares. If they were replaced, give the node the current ones, and restart it."},
	MemoryProtection: {"memory-protection", warning, keys,
		"The program was built without wiping, or the kernel cannot hide the keys from root.",
		"Build with `make install`, and use [a kernel with `memfd_secret`](../../SECURITY.md#memory)."},
	RotationStuck: {"rotation-stuck", warning, keys,
		"One phase of a [key rotation](../operate/keys.md#rotate-the-data-key) has lasted too long.",
		"Run `keys show`, which says what the rotation waits for."},

	DiskFailed: {"disk-failed", problem, lostData,
		"A node's folder was deleted, or its disk has failed or does not answer.",
		"**Keep the node running**, because its memory may hold the last copy. Follow [A disk has failed](../operate/recovery.md#a-disk-has-failed)."},
	ShardStopped: {"shard-stopped", problem, lostData,
		"Most replicas of a shard are lost, or their nodes were removed, so its people are unavailable.",
		"[Join the removed nodes again](../operate/recovery.md#a-shard-has-stopped) with their folders, if the finding names any. Otherwise run `recover`, which continues from the newest copy that is left."},
	FileDamaged: {"file-damaged", warning, lostData,
		"A replica cannot start, because the snapshot or log file that the finding names is damaged. If a shard has stopped, `shard-stopped` names the file instead.",
		"Check that disk. The cluster replaces the replica by itself if the shard has a majority. Otherwise [run `recover`](../operate/recovery.md#a-shard-has-stopped)."},
	Loss: {"loss", problem, lostData,
		"A shard serves again after a recovery or a restore, but may lack people.",
		"Import the missing people if you can, and then [accept the loss](../operate/recovery.md#accept-a-loss)."},
	SetAside: {"set-aside", warning, lostData,
		"A node keeps logs that no replica uses, because their shard is stopped or has a loss. They may hold the missing people, and erasures do not reach them.",
		"Keep that disk. `recover` uses them for a stopped shard. After a loss, [get the people back](../operate/recovery.md#get-people-back-from-old-logs) before you accept it. The node then deletes the logs."},
	DirectoryLost: {"directory-lost", problem, lostData,
		"The node cannot start, because it has no usable copy of the directory.",
		"Keep its folder, and [recover from a backup](../operate/recovery.md#the-only-node-has-a-damaged-log)."},
	OldFolders: {"old-folders", problem, lostData,
		"Nodes were started from old copies of their folders, while another node has newer data. They do not serve, because they could show erased people.",
		"Start the nodes that have current folders. If most folders are old, [recover from the newer one](../operate/recovery.md#most-nodes-have-old-folders)."},
	Duplicates: {"duplicates", problem, lostData,
		"After a restore or a recovery, several people have the same value in a unique field.",
		"[List them](../operate/recovery.md#duplicates-of-unique-values), and change or erase that field for all but one."},
	Uncounted: {"uncounted", warning, lostData,
		"After a restore or a recovery, a unique field has not been checked for duplicates yet.",
		"Run `health` again once every shard serves."},

	Restored: {"restored", problem, backups,
		"The cluster was restored, and shows no values yet, because it does not know who was erased after the backup.",
		"Repeat the later erasures, revocations, restrictions and holds. Then [accept the restore](../operate/backups.md#restore-a-cluster) with `--accept-unknown-erasures`."},
	BackupOld: {"backup-old", backupWarning, backups,
		"Changes have waited for three intervals of `backup save --every`. Without that command, they have waited for 15 minutes, and no backup is from the last 26 hours.",
		"[Take a backup](../operate/backups.md#take-a-backup). If `up` or a timer should have taken one, its log says why it has not."},
	BackupFailed: {"backup-failed", backupWarning, backups,
		"The last backup to a folder has failed, or the job that saves there has stopped.",
		"Remove the cause that the finding names. If you have deleted that folder, run `backup forget FOLDER`."},
	BackupMixed: {"backup-mixed", backupWarning, backups,
		"A folder also has backups from a copy of this cluster, so a restore cannot choose. Or this cluster began empty beside the backups of another.",
		"Stop the copy, and run the command in the finding. If the cluster began empty, stop it, and mount its data disk or restore the backups."},
	BackupLeft: {"backup-left", warning, backups,
		"A folder has [backups that nothing deletes](../operate/backups.md#what-is-never-deleted), so erased people stay in them. Or it has the only copy of some audit files, or lacks one that a node cannot read.",
		"Once you no longer need those backups, follow the finding, which names the file or the command. [Take an audit log out](../operate/backups.md#keep-the-audit-logs) soon. In a rehearsal, ignore this, because the folder belongs to the original."},
	OldTokens: {"old-tokens", warning, backups,
		"The tokens from the folder that a restore has replaced still work.",
		"Give the application its new `app.token`, and then revoke the principals that the finding lists."},

	DiskFull: {"disk-full", problem, space,
		"A node's disk is so full that the node, or the cluster, refuses writes.",
		"[Make room](../operate/routine.md#nearly-full) on the disk of its `node.data`. Do not delete the files of its shards."},
	DiskLow: {"disk-low", warning, space,
		"A node's disk is nearly full.",
		"[Make room](../operate/routine.md#nearly-full) on the disk of its `node.data`."},
	MemoryFull: {"memory-full", problem, space,
		"A node has used up its memory for records, so deposits are refused.",
		"[Raise `memory.limit` and restart the node, or add nodes](../operate/routine.md#nearly-full)."},
	MemoryLow: {"memory-low", warning, space,
		"A node's memory for records is nearly full.",
		"[Raise `memory.limit` and restart the node, or add nodes](../operate/routine.md#nearly-full)."},
	MemoryFilling: {"memory-filling", warning, space,
		"A node has used 80 % or more of its room for deposits.",
		"[Raise `memory.limit` and restart the node, or add nodes](../operate/routine.md#nearly-full). If this or another finding says that compaction is freeing room, wait instead."},
	BusyPrincipal: {"busy-principal", warning, space,
		"Large requests have waited long or were refused within the last minute. The finding names the principal that had most.",
		"Let its program send fewer requests at the same time, or [give the node more request buffers](../operate/alerts.md#cloakroomshedsrequests)."},
	SearchIndex: {"search-index", warning, space,
		"A node is building its search index after a start, has made no progress with that for ten minutes, or has too little record memory for the index. Searches are incomplete if no other replica has an index.",
		"While the index is being built, stop no other node. If it lacks memory, raise its `memory.limit` and restart it, or turn `search` off for a field. `schema preview` estimates the memory of a new index. If it is stuck, check the load of the machine and the node's log, and then restart the node."},
	Unclaimed: {"unclaimed", warning, space,
		"[Claims seem to have stopped](../govern/retention.md#people-who-wait-for-a-claim), so new customers will expire.",
		"[Claim the people of your recent rows](../use/integrate.md#claim-recent-rows-again), and correct the sign-up. If they have no rows, such as bots, let them expire."},
	NodeTooSmall: {"node-too-small", warning, space,
		"The shards of a stopped node no longer fit into the memory that it had. On its return it would be full, and deposits to those shards would be refused.",
		"Raise its `memory.limit` as the finding says, and then start it."},
	Capacity: {"capacity", warning, space,
		"If a node were lost, the others would have no room for its replicas.",
		"Add the memory or the number of nodes that the finding names."},
	Ledger: {"ledger", warning, space,
		"The cluster's list of erasures is more than 80 % full.",
		"Follow the steps for [the same alert](../operate/alerts.md#cloakroomledgernearlyfull)."},
	FlagsNearlyFull: {"flags-nearly-full", warning, space,
		"The number of objections, restrictions, holds or flags of another kind is near [its limit](../start/limits.md#two-million-objections).",
		"Lift those that you no longer need. If the cluster was upgraded, [finish the upgrade](../operate/upgrade.md#2-raise-the-level)."},

	AuditUnavailable: {"audit-unavailable", problem, auditLog,
		"A node refuses requests, because it cannot write its audit log.",
		"Make room on the disk of that log, or repair the disk."},
	Audit: {"audit", warning, auditLog,
		"A node has trouble writing its audit log, but still answers.",
		"Make room on the disk of that log, or repair the disk."},
	AuditLimit: {"audit-limit", warning, auditLog,
		"An audit log will soon fill its disk or that of the backups, or reach `audit.keep`, at which the node deletes its oldest files.",
		"[Archive the oldest files, or give the log more room](../govern/audit.md#keep-the-log-small)."},

	Budget: {"budget", warning, callers,
		"A principal, or one of its actors, has used up a [budget](../govern/budgets.md), and can read no further people.",
		"If nobody expected that, suspend the principal, because its token may be stolen. Otherwise raise the budget with the command in the finding."},
	UnusualWrites: {"unusual-writes", warning, callers,
		"A principal has changed or erased unusually many people, or has reached its budget for that.",
		"If that is a mistake, suspend the principal, and [undo its changes](../operate/undo.md)."},
	UnsafeTokens: {"unsafe-tokens", warning, callers,
		"Some tokens can erase people at once, or change them without a budget, although another token has a delay for erasures. For the gateway's tokens, this is a note.",
		"Limit each with the command that `principals list` prints for it, or revoke it."},

	Clock: {"clock", warning, clocks,
		"A node's clock is wrong, or the clocks disagree. While most of them disagree, nothing expires.",
		"[Synchronize the clocks](../operate/routine.md#wrong-clocks)."},
	Certificate: {"certificate", warning, clocks,
		"A [certificate](../operate/tls.md#certificate-lifetimes) will expire soon, or is not valid at this time.",
		"Replace the file if it is your own `api.tls.cert`. For the cluster's own certificates, follow the finding."},

	MixedVersions: {"mixed-versions", warning, upgrades,
		"The nodes run different versions.",
		"[Replace the program](../operate/upgrade.md#1-replace-the-program) on the remaining nodes."},
	OlderNode: {"older-node", warning, upgrades,
		"The node that you asked runs an old release, which knows less about the other nodes.",
		"Ask a node that is already upgraded."},
	OldProgram: {"old-program", problem, upgrades,
		"A member has tried to start with a program that is too old for the cluster's level.",
		"[Replace the program](../operate/upgrade.md#1-replace-the-program) on that node, and start it. A node without replicas can be removed instead."},
	OldLevel: {"old-level", warning, upgrades,
		"The nodes run a newer version, but the cluster's level is still the old one, so it lacks the newer fixes and features.",
		"Once you will not go back, [raise the level](../operate/upgrade.md#2-raise-the-level)."},
}

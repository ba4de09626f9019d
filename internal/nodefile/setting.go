package nodefile

import (
	"slices"
	"time"
)

// setting is one key of the file.
type setting struct {
	key         string // "cluster.shards"
	value       value
	defaultText string // as it would be written in the file; "" for none
	required    bool   // the file must set it
	shared      bool   // the same on all nodes, chosen by `node init`
	reload      bool   // SIGHUP applies it
	doc         string // one or two sentences
}

// settings returns the table of all keys, each bound to its field in f, in the order of the reference.
func settings(f *File) []setting {
	return slices.Concat(endpointSettings(f), clusterSettings(f), processSettings(f))
}

// endpointSettings returns the keys that say who the node is, and where its callers reach it.
func endpointSettings(f *File) []setting {
	return []setting{
		{key: "node.name", value: name(&f.Node.Name), required: true,
			doc: "The name of this node, unique in the cluster. It is part of the node's certificate and can't be changed."},
		{key: "node.zone", value: optional(name(&f.Node.Zone)),
			doc: "The failure domain of this node: a rack, a room or an availability zone. Replicas are spread over zones if there are at least three. " +
				"Without this key, the node takes the environment variable `CLOAKROOM_NODE_ZONE`, in lower case, and with `zone-` before a first digit."},
		{key: "node.data", value: path(&f.Node.Data), required: true,
			doc: "The folder of this node: its identity, its TLS key, the encrypted keyring and the log of the directory. Made by `node init`, `node join`, or the first `node run --join-token-file`. Never copy it to a second machine."},

		{key: "api.listen", value: hostPort(&f.API.Listen), defaultText: "127.0.0.1:8200",
			doc: "Where the HTTP API for services listens. Beyond the loopback interface it needs `api.tls`."},
		{key: "api.advertise", value: optional(hostPort(&f.API.Advertise)),
			doc: "The address at which services reach the API, as `nodes list` shows it. Default: `api.listen`, with the host of `cluster.advertise` or `cluster.listen` in place of 0.0.0.0."},
		{key: "api.tls", value: choice(&f.API.TLS, "internal"),
			doc: "`internal`: a certificate of the cluster's own authority, which `cloakroom nodes ca` prints for callers. Or a section with `cert` and `key`. Without this key the API has no TLS and may listen only on the loopback interface."},
		{key: "api.tls.cert", value: path(&f.API.Cert), reload: true,
			doc: "PEM file with the certificate and its intermediate certificates."},
		{key: "api.tls.key", value: path(&f.API.Key), reload: true,
			doc: "PEM file with the private key."},
		{key: "api.names", value: hosts(&f.API.Names),
			doc: "Further names for the certificate of `api.tls: internal`, such as those of a load balancer or a Kubernetes Service."},

		{key: "api.linger", value: timeSpan(&f.API.Linger, 0, time.Minute), defaultText: "2s",
			doc: "How long a stopping node keeps answering after `/readyz` begins to fail, so that callers and load balancers can move elsewhere. It stops sooner if nobody has been connected for half a second."},
		{key: "api.keep_connections", value: boolean(&f.API.KeepConnections), defaultText: "false",
			doc: "With `true`, the node does not end busy connections after 30 to 60 seconds. Set it on every node for a caller that pipelines its requests, or that has a large budget behind a [load balancer](../operate/monitoring.md#load-balancers). A new or restarted node then gets only new connections."},

		{key: "browser.listen", value: optional(hostPort(&f.Browser.Listen)),
			doc: "Where [browsers](../use/browser.md) send their grants. Default: the listener is off. Beyond the loopback interface it needs `browser.tls` or `api.tls`."},
		{key: "browser.tls.cert", value: path(&f.Browser.Cert),
			doc: "PEM file with a certificate that browsers trust, and its intermediate certificates. The node reloads the file when it changes. Default: the certificate of `api.tls`."},
		{key: "browser.tls.key", value: path(&f.Browser.Key),
			doc: "PEM file with its private key."},

		{key: "operator.listen", value: hostPortOrSocket(&f.Operator.Listen), defaultText: "127.0.0.1:8201",
			doc: "Where operators reach this node: a TCP address, always TLS with a certificate of the cluster's own authority, or `unix:/path` for a socket that only this user may open."},
	}
}

// clusterSettings returns the keys about the other nodes, and about recovery.
func clusterSettings(f *File) []setting {
	return []setting{
		{key: "cluster.listen", value: hostPort(&f.Cluster.Listen), defaultText: "0.0.0.0:8202",
			doc: "Where this node listens for other nodes, always with mutual TLS."},
		{key: "cluster.advertise", value: optional(hostPort(&f.Cluster.Advertise)),
			doc: "The address at which the other nodes reach this one. Required if the host of `cluster.listen` is not one specific address, as with 0.0.0.0."},
		{key: "cluster.join", value: optional(hostPort(&f.Cluster.Join)),
			doc: "A DNS name that resolves to all nodes, with their cluster port. A new node tries this name if it cannot join through the members that its join token lists. Default: the DNS names in `api.names`, with this node's cluster port."},
		{key: "cluster.moved", value: addresses(&f.Cluster.Moved), reload: true,
			doc: "The new addresses of nodes that have [moved](../operate/routine.md#move-nodes-to-new-addresses). Delete it after the move."},
		{key: "cluster.replication", value: oneOf(&f.Cluster.Replication, 1, 3), defaultText: "3", shared: true,
			doc: "How many nodes hold each shard, if the cluster has that many. With 3 a shard survives the loss of one node; with 1 it does not. Fixed for the life of the cluster."},
		{key: "cluster.shards", value: number(&f.Cluster.Shards, 1, 64), defaultText: "16", shared: true,
			doc: "The number of shards into which the data is divided. Fixed for the life of the cluster. `up` founds a cluster with 4."},
		{key: "cluster.dead_after", value: timeSpan(&f.Cluster.DeadAfter, 5*time.Second, 24*time.Hour), defaultText: "60s", shared: true,
			doc: "How long a node may be unreachable before other nodes rebuild its replicas."},
		{key: "cluster.read_replicas", value: boolean(&f.Cluster.ReadReplicas), defaultText: "false", shared: true,
			doc: "Each node keeps a replica of every shard, as far as it has room, so that more nodes serve more pages. The further replicas have no vote."},
		{key: "cluster.handover_window", value: timeSpan(&f.Cluster.HandoverWindow, time.Second, 24*time.Hour), defaultText: "10m", shared: true,
			doc: "How long a node may be down and still get the keys automatically when it restarts. After that a custodian must admit it. Once the cluster is founded, it can only be lowered."},
		{key: "cluster.installs", value: number(&f.Cluster.Installs, 1, 64), defaultText: "2",
			doc: "How many replicas one node receives at the same time when it joins or replaces another. The value on the directory's leader applies."},

		{key: "recovery.mode", value: mode(&f.Recovery.Mode), defaultText: "continuous", shared: true,
			doc: "`continuous`: every acknowledged write is encrypted on the disks of a majority and survives a power cut. `none`: subjects are in memory only and are lost when all nodes have stopped. A cluster can change only from `none` to `continuous`."},
		{key: "recovery.backups", value: path(&f.Recovery.Backups),
			doc: "With `recovery.mode: none`: the folder, or `s3://BUCKET/PREFIX/`, from whose newest backup this node [loads the people](../start/memory-only.md) after all nodes have stopped. Set it on one node, and save backups there. `cloakroom-node` loads only from a folder."},
	}
}

// processSettings returns the keys about the node's memory, limits and logs.
func processSettings(f *File) []setting {
	return []setting{
		{key: "memory.lock", value: choice(&f.Memory.Lock, "auto", "required", "off"), defaultText: "auto",
			doc: "`required` refuses to start unless all memory can be locked, the machine has no swap, `kernel.yama.ptrace_scope` is 3, the kernel offers `memfd_secret`, and the node can turn off core dumps and confirm that in `/proc`. `auto` always locks the keys, and the records as far as the limit allows. `off` locks nothing."},
		{key: "memory.limit", value: size(&f.Memory.Limit, 1<<20, 1<<44),
			doc: "How much memory the encrypted records may take. By default the node starts from the limit of its own control group (`MemoryMax` or `MemoryHigh`), or else from half the memory of the machine or of a parent group. It then subtracts what it needs for other purposes. `node check-config` prints the result."},

		{key: "audit.file", value: path(&f.Audit.File),
			doc: "The file with a line for every request. Default: `audit.log` in `node.data`."},
		{key: "audit.each_request", value: boolean(&f.Audit.EachRequest), defaultText: "true",
			doc: "With `false`, a read gets its own line only if it returns a person whom the caller has not yet read in the same way in this hour. Other reads are only [counted](../govern/audit-disk.md#keep-the-log-small)."},
		{key: "audit.max_size", value: size(&f.Audit.MaxSize, 64<<10, 1<<40),
			doc: "The size at which the node renames the file and begins a new one. Default: it never does."},
		{key: "audit.keep", value: number(&f.Audit.Keep, 1, 1_000_000),
			doc: "How many renamed files the node keeps. It deletes older ones. Needs `audit.max_size`. Default: all."},
		{key: "audit.stdout", value: boolean(&f.Audit.Stdout), defaultText: "false",
			doc: "With `true`, the node also [copies each line](../govern/audit-disk.md#forward-the-log-to-a-central-log-service) to standard output, even with `--quiet`. It drops lines from that copy rather than delay an answer."},
		{key: "audit.on_failure", value: choice(&f.Audit.OnFailure, "deny", "count"), defaultText: "deny",
			doc: "What happens to a request if its line can't be written: `deny` refuses it, `count` answers it and counts the missing line."},

		{key: "limits.connections", value: number(&f.Limits.Connections, 1, 1<<20), defaultText: "4096", reload: true,
			doc: "How many connections the API keeps open at the same time, if the limit on open files allows that many. The browser listener has separate limits of the same size, for connections and for requests."},
		{key: "limits.requests", value: number(&f.Limits.Requests, 1, 1<<20), defaultText: "1024", reload: true,
			doc: "How many requests the API serves at the same time. Further requests get 503."},
		{key: "limits.streams", value: number(&f.Limits.Streams, 1, 1<<20), defaultText: "1024", reload: true,
			doc: "How many event streams may be open at the same time."},
		{key: "limits.streams_each", value: number(&f.Limits.StreamsEach, 1, 1<<20), defaultText: "64", reload: true,
			doc: "How many event streams one principal may have open."},

		{key: "log.level", value: choice(&f.Log.Level, "debug", "info", "warn", "error"), defaultText: "info", reload: true,
			doc: "The lowest level that is logged to standard error."},
		{key: "log.format", value: choice(&f.Log.Format, "text", "json"), defaultText: "text",
			doc: "The format of log lines."},
	}
}

// sectionDocs say what the sections are for, in the order of the reference.
var sectionDocs = [...]struct{ name, doc string }{
	{"node", "The identity of this node."},
	{"api", "The HTTP API for services."},
	{"browser", "The listener for browsers. It accepts only browser grants."},
	{"operator", "The listener for operators: `/v1/sys`, metrics, health."},
	{"cluster", "How nodes connect, and how data is spread over them."},
	{"recovery", "Whether subjects are stored on disk."},
	{"memory", "Memory for records and keys."},
	{"audit", "The record of who asked for what."},
	{"limits", "Limits on connections, requests and streams."},
	{"log", "The log of the node itself; it never holds a value."},
}

// isReserved reports whether key is a planned key that this version refuses.
func isReserved(key string) bool {
	switch key {
	case "api.cors", "recovery.snapshot_every", "recovery.retention", "audit.retention":
		return true
	}
	return false
}

package node

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/node/audit"
	"cloakroom/node/folder"
)

// disk is where a node with a folder keeps its logs.
func (n *Node) disk() *cluster.Disk {
	return &cluster.Disk{
		FS: n.folder.FS(), Dir: n.folder.DirectoryDir(), Shards: n.folder.ShardsDir(), Boot: n.folder.Node().Boot,
		Raise: n.disown, Count: n.folder.SaveCount, Returning: n.founds == nil,
		Seen: n.folder.Node().DirectoryBoot, Opened: n.noteOpened,
	}
}

// noteOpened notes in node.json that the log of the directory was opened.
func (n *Node) noteOpened(boot uint64) error {
	return n.folder.Update(func(node *folder.Node) { node.DirectoryBoot = boot })
}

// disown numbers this start above one that the cluster knows of: the folder was found
// to be an old copy. What is in it from before is then known to be old, also after a
// crash.
func (n *Node) disown(registered uint64) (boot uint64, err error) {
	err = n.folder.Update(func(node *folder.Node) {
		boot = max(node.Boot, registered) + 1
		node.Boot, node.DirectoryBoot = boot, boot
	})
	return boot, err
}

// signLog makes of a checksum what nobody without the keys can make.
func (n *Node) signLog(sum [32]byte) (signed [32]byte) {
	n.keys.LogMAC(&signed, &sum)
	return signed
}

// sealDirectory and openDirectory stand between the directory's commands and
// its log, in memory and on disk.
func (n *Node) sealDirectory(dst []byte, group, generation uint32, command []byte) ([]byte, error) {
	return n.keys.SealDirectory(dst, group, generation, command)
}

func (n *Node) openDirectory(dst []byte, group, generation uint32, sealed []byte) ([]byte, error) {
	return n.keys.OpenDirectory(dst, group, generation, sealed)
}

// ownWait bounds an audit entry about what this node does by itself.
const ownWait = 2 * time.Second

// recordOwn writes such an entry.
func (n *Node) recordOwn(action, target, outcome string) error {
	ctx, cancel := context.WithTimeout(n.ctx, ownWait)
	defer cancel()
	var id [16]byte
	_, _ = io.ReadFull(n.random, id[:]) // an entry without an id is better than none
	return n.audit.Write(ctx, &audit.Entry{Request: hex.AppendEncode(nil, id[:]), Principal: n.cfg.Name, Action: action, Target: target, Outcome: outcome})
}

// recordRefounding writes into the audit log that a shard lost all it had.
func (n *Node) recordRefounding(shard cloakroom.ShardID, generation uint32) {
	if err := n.recordOwn("shard-refound", fmt.Sprintf("shard %d, generation %d", shard, generation), "ok"); err != nil {
		n.cfg.Logger.Error("a shard began anew, and the audit log cannot be written", "shard", shard, "error", err)
	}
}

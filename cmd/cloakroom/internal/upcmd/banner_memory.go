package upcmd

import (
	"fmt"
	"time"

	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// memoryNotice says what the stop of a memory-only node loses, or what the last one has lost.
type memoryNotice struct {
	New, OnlyMember bool
	OnDisk          bool // recovery.mode is continuous

	Loaded       time.Time // when the backup began from which this run has loaded shards; zero if there is none
	LoadedPeople uint64

	Lost    sysapi.LossSummary // of the shards that serve again
	Stopped bool               // a shard answers nothing
}

func newMemoryNotice(n *node.Node, isNew bool) *memoryNotice {
	m := &memoryNotice{New: isNew, OnlyMember: n.OnlyMember(), OnDisk: !n.MemoryOnly()}
	m.Loaded, m.LoadedPeople = n.LoadedBackup()
	losses := n.Losses()
	m.Lost = sysapi.SummarizeLosses(losses)
	m.Stopped = m.Lost.Shards < len(losses)
	return m
}

// text returns the paragraphs for the banner.
func (m *memoryNotice) text(s *settings, acceptCommand string) (text string) {
	switch {
	case m.OnDisk:
		return "THIS NODE KEEPS PEOPLE ON ITS DISK despite --memory-only, because its cluster's recovery.mode is continuous.\n" +
			"They are encrypted there. That cannot be undone.\n"
	case !m.Loaded.IsZero():
		text = fmt.Sprintf("The people were loaded from the backup of %s, which has %d. Those erased since then stay erased.\n",
			m.Loaded.Format(time.RFC3339), m.LoadedPeople)
	case m.Lost.Shards > 0 && m.OnlyMember && !m.New:
		text = "THIS NODE HAS STARTED WITHOUT PEOPLE, because it keeps them only in memory.\n"
	case s.savesBackups() && m.OnlyMember:
		text = "People are only in memory, and in the backups. The next start loads the newest backup, so a crash\n" +
			"or a power cut loses the writes since then. Ctrl-C and SIGTERM save a last backup first.\n"
	case s.savesBackups():
		text = "People are only in memory, and in the backups. If all nodes stop, their next start loads the newest backup,\n" +
			"so a power cut loses the writes since then. To lose nothing, stop your applications first, and this node last.\n"
	case !m.OnlyMember:
		text = "People are only in memory. If all nodes stop, everybody is lost until you restore a backup from before that.\n"
	default:
		text = "People are only in memory, so ANY STOP LOSES EVERYBODY. With --backup-to, a start loads the newest backup.\n" +
			"A login keeps its pseudonym, and stores its person again.\n"
	}
	return text + m.lossText(acceptCommand)
}

// lossText returns the paragraph about missing people, or "".
func (m *memoryNotice) lossText(acceptCommand string) string {
	switch {
	case m.Stopped: // a backup or another node may still have them, so there is nothing to accept yet
		return "SOME SHARDS DO NOT ANSWER YET. Keep all backups, and start the other nodes. `health` says what the shards wait for.\n"
	case m.Lost.Shards == 0:
		return ""
	}
	text := "WRITES MAY BE LOST. "
	if m.Lost.HasPeriod() {
		text += "That concerns " + m.Lost.Period() + ".\n" +
			"With auditor.token, this lists the people who were written then:\n\n    " + m.Lost.AuditCommand() + "\n\n"
	}
	return text + "Until you accept the loss, `health` fails, and unknown pseudonyms, unknown logins and new\n" +
		"unique values get 503. docs/start/memory-only.md says what to do first. Then run:\n\n    " + acceptCommand + "\n"
}

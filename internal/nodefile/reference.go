package nodefile

import (
	"fmt"
	"strings"
)

// Reference returns the content of docs/reference/configuration.md, which describes every key.
func Reference() []byte {
	var b strings.Builder
	b.WriteString(referenceHead)
	list := settings(&File{})
	for _, section := range sectionDocs {
		fmt.Fprintf(&b, "\n## %s\n\n%s\n\n| key | default | what it is |\n|---|---|---|\n", section.name, section.doc)
		for _, s := range list {
			if strings.HasPrefix(s.key, section.name+".") {
				fmt.Fprintf(&b, "| `%s` | %s | %s |\n", s.key, s.defaultCell(), s.text())
			}
		}
	}
	return []byte(b.String())
}

const referenceHead = `# The configuration file of a node

Generated from the code (` + "`go test ./internal/nodefile -update`" + `): do not edit it here.

Each node has one YAML file, of [limited size](limits.md#sizes) and without aliases. Unknown and repeated keys are errors.
Inside braces, a value needs quotes if it begins with a colon, or has a question mark, a comma or a bracket.
` + "`cloakroom node check-config --config FILE`" + ` lists all faults with their lines. It then checks that the files and folders that ` + "`node run`" + `
needs are usable on this machine, and changes nothing. It notes an empty data folder, and warns of a missing one, of low disk space or memory, and of what the
[systemd unit](../operate/production.md#install) would not allow. The file holds no secret.

` + "```yaml" + `
node:     { name: n1, zone: a, data: /var/lib/cloakroom }
api:      { listen: 0.0.0.0:8200, tls: internal }
operator: { listen: 127.0.0.1:8201 }
cluster:  { listen: 0.0.0.0:8202, advertise: n1.example.org:8202 }
recovery: { mode: continuous }
` + "```" + `

Several nodes can share one file. In a value with the tag ` + "`!env`, each `${NAME}`" + ` is replaced by that environment
variable: ` + "`advertise: !env \"${POD_NAME}.example.org:8202\"`" + `. A variable that is empty or not set is a fault. There are no other
tags. Without the tag, a variable is taken literally, and so is a ` + "`~`" + ` in a path. Both cause a warning.

**shared** keys are the same on all nodes of a cluster: ` + "`cloakroom node init`" + ` takes them from the first node's file, and a node that
joins with other values is refused. A node whose file omits them takes them from the cluster. After that, the cluster's values apply:
a node whose file says otherwise logs the difference, and ` + "`cloakroom settings`" + ` shows and changes them. A running node applies
**reload** keys on SIGHUP. It logs any other change, which needs a restart.
`

func (s *setting) defaultCell() string {
	switch {
	case s.required:
		return "needed"
	case s.defaultText == "":
		return "none"
	}
	return "`" + s.defaultText + "`"
}

func (s *setting) text() string {
	text := s.doc + " Wants " + s.value.want + "."
	if s.shared {
		text += " **shared**"
	}
	if s.reload {
		text += " **reload**"
	}
	return text
}

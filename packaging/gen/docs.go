package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ftagent/internal/cluster/api"
	"ftagent/internal/config"
)

// configFile is the configuration reference. It is generated from the code and committed, so that it can be read in the
// repository.
const configFile = "configuration.md"

// openAPIFile is the OpenAPI document of the published API, as the agents serve it.
const openAPIFile = "openapi.json"

// writeDocs writes the generated pages of the manual, the JSON Schema and the OpenAPI document to dir.
func writeDocs(dir string) error {
	formats, err := formatsDoc(".")
	if err != nil {
		return err
	}
	schema, err := schemaDoc(".")
	if err != nil {
		return err
	}
	pages := map[string]string{
		configFile: configDoc(), metricsFile: metricsDoc(), reasonsFile: reasonsDoc(),
		formatsFile: formats, schemaFile: schema, openAPIFile: string(api.OpenAPI()),
	}
	for name, text := range pages {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// configDoc returns the reference of every setting as Markdown.
func configDoc() string {
	var b strings.Builder
	b.WriteString(configDocHead)
	table := ""
	for _, s := range config.Reference() {
		section := s.Key[:strings.LastIndexByte(s.Key, '.')]
		if section != table {
			table = section
			fmt.Fprintf(&b, "\n## [%s]\n\n", table)
			if text := tables[table]; text != "" {
				b.WriteString(text + "\n\n")
			}
			b.WriteString("| Setting | Values | Default | Description |\n| --- | --- | --- | --- |\n")
		}
		writeSetting(&b, s.Key[len(section)+1:], s)
	}
	b.WriteString(configDocFence)
	for _, s := range config.FenceReference() {
		writeSetting(&b, s.Key, s)
	}
	b.WriteString(configDocFenceExample)
	b.WriteString(configDocNotify)
	for _, s := range config.NotifyReference() {
		writeSetting(&b, s.Key, s)
	}
	b.WriteString(configDocMail)
	for _, s := range config.MailReference() {
		writeSetting(&b, s.Key, s)
	}
	b.WriteString(configDocRules)
	return b.String()
}

func writeSetting(b *strings.Builder, name string, s config.Setting) {
	defaultValue := ""
	if s.Default != "" {
		defaultValue = "`" + cell(s.Default) + "`"
	}
	mark := ""
	if slices.Contains(config.ClusterKeys(), s.Key) {
		mark = " (cluster)"
	}
	fmt.Fprintf(b, "| `%s`%s | %s | %s | %s. |\n", name, mark, cell(s.Values), defaultValue, cell(sentence(s.Text)))
}

// cell escapes a text for a cell of a Markdown table.
func cell(s string) string { return strings.ReplaceAll(s, "|", `\|`) }

// markdown replaces each acute accent (´) with a backtick, which a raw string literal cannot contain.
func markdown(s string) string { return strings.ReplaceAll(s, "´", "`") }

// tables holds the introduction to each table of the configuration.
var tables = map[string]string{
	"host":           "The name of this host, and how much of its resources guests may use.",
	"page":           "The web UI, which shows the state of the cluster. See [Serve a read-only dashboard](operations.md#serve-a-read-only-dashboard).",
	"audit":          "Retention of the audit log, which records requests for changes. See [Audit log](access.md#audit-log).",
	"host.labels":    "The location of this host, which determines its fault domain. Omit the levels that you do not use. A host takes no replicas unless it has a label\nfor the level in `policy.separation` or for a wider level. You can also add custom labels, such as `power = \"feed-A\"` or `switch = [\"s3\", \"s4\"]`, and\nlist them in `policy.separation`.",
	"host.capacity":  "The total resources that guests may use. Each value replaces the measured one. It is used as given, without applying the reserve or overcommit settings.",
	"cluster":        "How this host joins the cluster, which hosts vote, and where the cluster state is stored.",
	"gossip":         "The gossip protocol tells every host which other hosts are alive and how much free capacity they have.",
	"api":            "The port and the socket that ftctl and the other hosts connect to.",
	"metrics":        "The metrics endpoint for Prometheus. See [Monitoring](operations.md#monitoring).",
	"tls":            "Certificates for mutual TLS between the hosts. Set all three or none. If the files change, new connections use the new content.",
	"libvirt":        "How the agent and other hosts reach this host's libvirt.",
	"migration":      "Live migration of guests. You can override five of these settings for a single replicated pair with `ftctl pair set`.",
	"protect":        "Defaults for `ftctl protect`, and how protected guests are managed afterwards.",
	"verify":         "Scheduled verification, which compares mirrored guests with their replicas as `ftctl verify` does, and scheduled test boots. Use the same values on all voters, or `ftctl config set`.",
	"colo":           "COLO pairs, which QEMU runs in lock-step. `bandwidth` also applies to mirrored guests.",
	"replication":    "The network over which guests reach their replicas and COLO secondaries on this host.",
	"failover":       "What happens when the host of a protected guest is lost. Use the same values on all hosts.",
	"promotion":      "How this host promotes the secondary of a replicated pair. See [Replicated pairs and groups](pairs.md#provide-a-promotion-program).",
	"group":          "Programs that decide whether a member of a group may be moved. See [Replicated pairs and groups](pairs.md#transfer-the-applications-leadership-before-a-move).",
	"policy":         "The placement policy. The current leader applies it, so use the same values on all voters, or `ftctl config set`.",
	"policy.weights": "Hosts are compared by a weighted measure of their free resources (RA). These settings are the weights.",
	"policy.limits":  "How many migrations may run at the same time.",
	"auto":           "Limits for automatic rebalancing (`policy.mode = \"auto\"`), and the mass-failure brake. Use the same values on all voters, or `ftctl config set`.",
	"log":            "The log, which the agent writes to standard error.",
}

var configDocHead = markdown(`# Configuration

<!-- Generated from the code by: go run ./packaging/gen -docs docs. A test fails if this file is out of date. -->

This page lists every setting in the agent's configuration file, ´/etc/ftagent/ftagent.toml´. The file uses TOML. A guest is a virtual machine (VM).

Every setting has a default, so a single host works with an empty file. For a cluster, ´ftctl cluster init´ and ´ftctl join´ write the necessary
settings. If you write the file yourself, set the following on every host:

- the host's location in ´[host.labels]´
- ´[tls]´ and ´gossip.key_file´, without which the host cannot join other hosts
- ´cluster.join´
- ´cluster.voters´, with the same list on every host

To check the file, run ´ftagent validate´, which lists every mistake with its line number. The agent itself ignores settings that it does not know,
such as those of a newer version, and logs a warning for each.

To apply changes to the labels, the notification receivers or ´host.cordoned´, run ´systemctl reload ftagent´, which sends SIGHUP. For any other
setting, restart the agent. A restart does not affect running guests.

Settings marked **(cluster)** can also be [set for the whole cluster](setup.md#change-a-setting-for-the-whole-cluster) with ´ftctl config set´.
Such a value overrides the file, and needs no restart. All other settings can be changed only in each host's file.

## Values

`) + values

// values describes the syntax of values. It is part of both configuration.md and ftagent.toml(5).
const values = `All settings and all flags of ftctl accept the following formats. Sizes, speeds and durations must include a unit.

- A **size** is written as "512MiB", "8GiB" or "1.5TiB", or in short form as "512M", "8Gi" or "1.5T". All units are binary. "8GB" is rejected, because it is ambiguous.
- A **speed** (bandwidth) is given in bytes, such as "200MiB/s" or "1G/s", or in bits, such as "200Mbit", "50Mbps" or "10Gbit/s". A limit can also be "unlimited". The cluster rounds its limits down to whole MiB/s.
- A **duration** is written as "500ms", "90s", "30m", "2h", "7d", "1d12h", "2w" or "1y", or in words as "30 min", "2 hours" or "7 days". A year is 365 days.
- A **time** is accepted only by flags. It is written as "2026-01-05 14:30", "2026-01-05", "14:30", "today", "yesterday 14:30", or in RFC 3339 format. A date without a time, and "today", mean the start of that day. You can also give an age, such as "2h", "2 hours ago" or "yesterday".
`

const configDocFence = `
## [[fence]]

Each entry describes a fence device, which can power off hosts. Configure the devices on every voter, because any voter may have to use them. If a host
has several devices, they are tried in the order of the file. See [Fencing](fencing.md#fencing).

| Setting | Values | Default | Description |
| --- | --- | --- | --- |
`

var configDocFenceExample = markdown(`
This example fences every host through IPMI, and falls back to a power outlet for host-b:

´´´toml
[[fence]]
agent = "fence_ipmilan"
options = { ip = "{host}-ipmi.example.net", username = "ftagent", lanplus = true }
secrets_file = "/etc/ftagent/fence.secrets"

[[fence]]                      # if the first one fails
hosts = ["host-b"]
agent = "fence_apc_snmp"
options = { ip = "10.0.0.9", plug = 7 }
´´´
`)

const configDocNotify = `
## [[notify]]

Each entry describes a program or webhook that receives notifications. A receiver gets its messages as long as at least one host on which it is
configured is alive. See [Notifications](operations.md#notifications).

| Setting | Values | Default | Description |
| --- | --- | --- | --- |
`

const configDocMail = `
## [[mail]]

Each entry describes a receiver that gets notifications by email.

| Setting | Values | Default | Description |
| --- | --- | --- | --- |
`

var configDocRules = markdown(`
## [[rules]]

Each entry is a placement rule, which keeps guests together or apart. Use the same rules on all voters.

A plan never breaks a rule, but by default it does not repair a rule that is already broken. To repair such rules, run
´ftctl rebalance --repair-rules´. If a rule lists a guest that is not protected, an alarm names that guest.

| Setting | Values | Default | Description |
| --- | --- | --- | --- |
| ´name´ | name | | Unique name of the rule. |
| ´type´ | affinity, anti-affinity | | Whether to keep the members together (´affinity´) or apart (´anti-affinity´). |
| ´members´ | list of names | | Two or more protected guests, by their names in ´ftctl pairs -o json´, or patterns such as ´dc-*´. |
| ´scope´ | primary, secondary, both | ´"secondary"´ | Whether the rule applies to the guests themselves (´primary´), to their replicas (´secondary´), or to both. |
| ´level´ | host, chassis, rack, pod, datacenter | ´"host"´ | What counts as together: on the same host, or in the same fault domain of this level. |

This example keeps the replicas of two guests on different hosts:

´´´toml
[[rules]]
name = "db-apart"
type = "anti-affinity"
members = ["vm-2", "vm-3"]
´´´
`)

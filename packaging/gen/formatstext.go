package main

// formatsHead is the beginning of formats.md, up to the header of the table of commands.
var formatsHead = markdown(`# Formats

This page is the reference for the JSON that ftctl prints with ´-o json´. The output of ´-o yaml´ has the same keys. It also lists the data
that an agent stores, including its metadata in a guest's libvirt XML. A guest is a virtual machine (VM).

To find the output of a command, look it up under [Commands](#commands) and follow the link to its type. The examples are abbreviated: a list of objects shows only its
first entry, and … stands for an object that has its own example. [´formats.schema.json´](formats.schema.json) is a JSON Schema of all types, such as
´#/$defs/Status´. ´make docs´ generates both files from the code.

The Stability column of each type says how far you can rely on a key:

| Stability | Meaning |
| --- | --- |
| (blank) | The key is always present, and keeps its name and meaning. |
| ´+´ | The key is present in this version. Later versions may omit it. |
| ´+?´ | The key is omitted when it is empty. |

Times are in RFC 3339 format, by the clock of the host that was the leader at the time. The unit of a number is given by the suffix of its key
(´_mib´, ´_gib´, ´_mbps´, ´_s´, ´_ms´) or in its description.

## Versions

Agents of two consecutive [versions](../CHANGELOG.md#versions) work together in one cluster, so you can [upgrade](upgrade.md) one host at a time. Until you
[finish the upgrade](upgrade.md#finish-the-upgrade), the previous version can also read what this one has stored. This version reads the stored data of every release.

Keys, enumerated values and API routes keep their names and meanings. New keys can appear in any type without a change of its ´version´. The text of
a message may change, so programs should check codes instead, such as the ´code´ and ´cause´ of an error.

How unknown keys and values are handled depends on where they appear:

- **Output, reports and stored files:** Unknown keys are ignored, and an unknown enumerated value is treated as *unknown*. For example, a host
  in an unknown state counts as suspect. Programs that read ftctl's output should do the same.
- **Requests and snapshots that you pass to ftctl or the API:** Unknown keys and values are rejected with an error that names them (exit code 2,
  HTTP 400).
- **´ftagent.toml´:** The agent starts, logs a warning for each unknown key or value, and uses the defaults instead. ´ftagent validate´ reports
  them as mistakes.

The following table lists the data that an agent stores or exchanges, and where the version of each format is recorded. From the cluster state
onwards, paths are relative to ´cluster.data_dir´ unless stated otherwise.

| Data | Stored in | Format version |
| --- | --- | --- |
| Output of ftctl | | The ´version´ key of each type |
| API | | The path, ´/v1´ |
| Snapshot | Files written by ´ftctl cluster dump´ | The ´version´ key, currently 1 |
| Pair metadata | The guest's XML in libvirt. Unknown parts are preserved. | In the namespace, ´…/pair/1´ |
| Group metadata | The XML of each member | In the namespace, ´…/group/1´ |
| The definition that a secondary gets when it becomes the primary | The secondary's XML | In the namespace, ´…/home/1´ |
| The original paths of images that have other paths on a host | The guest's XML | In the namespace, ´…/origins/1´ |
| Settings that were replaced to make a guest fit a host | The guest's XML | In the namespace, ´…/adapted/1´ |
| The disks whose error policy ftagent has set | The guest's XML | In the namespace, ´…/errorpolicy/1´ |
| The network drivers that a guest uses without COLO | The guest's XML | In the namespace, ´…/drivers/1´ |
| Configuration | ´/etc/ftagent/ftagent.toml´ | None |
| Join token | Printed by ´ftctl cluster invite´ | The prefix, ´ft1-´ |
| Certificates that the CA has issued | ´issued´ in ´/etc/ftagent/ca´ | None. Each line has a name, a serial number and an expiry date. |
| Reports, orders, reservations, and messages about COLO and mirrored pairs | | None |
| Gossip | | The first byte of each message, currently 1 |
| Cluster state (Raft) | ´raft/´ | 1 |
| Entries in the Raft log | ´raft/´ | 5. A leader that finds a lower version raises it before it does anything else. |
| The latest cluster settings that the host has received | ´settings.json´ | None. An unreadable file is recreated. |
| ID of the host's cluster | ´cluster´ | None. The file has one line. |
| Orders that this host executes | ´orders/*.json´. An unreadable file is renamed to ´.damaged´. | None |
| The host's certificate, CAs and gossip keys | ´credentials.json´. The file ´install´ exists until libvirt's and QEMU's copies are updated. | None |
| API addresses of the other hosts | ´contacts.json´ | None |
| Receivers that were notified that there is no leader | ´leaderless.json´, which an archive also has in its directory | None |
| The state of the guests that is shown without a leader | ´last-status.json´ | None. An unreadable file is recreated. |
| Highest Raft term that the host has seen | ´fence.json´ | None |
| The host's last sign of life while it had no leader | ´alive.json´ | None. An unreadable file is ignored. |
| Since when the previous agent had seen the guests run | ´watched.json´ | None. An unreadable file is ignored. |
| Number of the agent's latest start | ´epoch´ | None |
| Other hosts known to gossip | ´peers´ | None |
| Audit records | ´audit.jsonl´, with older records in ´audit.jsonl.1´ to ´.7´ | None |
| Capacity reserved for incoming guests | ´reservations.json´ | None |
| The last boot after which guests were started | ´boot´ | None. The file has one line. |
| Guests that had no metadata at that boot and have not run since | ´boot-unclaimed´ | None. The first line is the boot ID. |
| Whether a guest should be running, so that it starts again after a loss of power | ´running-UUID´ | None. The file has the boot ID and one word. An empty file counts as none. |
| Shutdown record, which describes the images of a stopped guest or replica | ´note-UUID.json´ | None. An unreadable file is deleted. |
| Whether a guest may have run without its replicas since a start or a resize | ´starts-UUID´ | None. It only matters whether the file is empty. |
| Starts and resizes whose end the leader or a replica has yet to confirm | ´consented-starts.json´ | None |
| [What verifications have overwritten](protect.md#when-a-replica-differs) on a guest's replicas | ´overwritten-UUID/´ | None. ´usage.json´ has the bytes that count towards the limit. |
| Local state of a guest's copy: its generation, images and promises, and whether it is retired | ´copy-UUID.json´ | None. An unreadable file is recreated. |
| Whether a replica has declared itself outdated, or its promotion has begun | ´fate-UUID.HOST.json´ | None |
| Replicas that still have to be marked as outdated in the cluster state | ´outdated-replicas.json´ | None |
| Replicas on which a guest has asked to depend after a disk failure | ´proposed-sole-replicas.json´ | None |
| Replicas that hold the only copy of their guest's data | ´sole-replicas.json´ | None |
| Whether an agent has paused a guest | ´lease-UUID´ in the directory of ´api.socket´ | None |
| How long this host has promised to wait without heartbeats before a takeover | ´tolerance.json´ | None. The file has one number. |
| Promotions of replicated pairs | ´promotions/*.json´ | None |
| Connections from a mirrored guest to its replica | One file per guest in ´copies/´ | None. The first line is the boot ID. |
| Last contact with a leader, while the watchdog is armed | ´contact´ in the directory of ´api.socket´ | None. The file has one number. |

## Commands

| Command | Output type |
| --- | --- |
`)

// formatsTypes is the part of formats.md between the table of commands and the descriptions of the types.
var formatsTypes = markdown(`
For a guest that is not in a pair, ´ftctl unprotect´ prints ´{"unprotected": NAME}´. ´ftctl discard´ prints the stale copy that it deleted, as
an object of the type ` + value{kind: "form", form: formName("overview.StaleCopy")}.String() + `. With ´--all´, it prints two lists of such objects, ´deleted´ and ´kept´.

The JSON Schema also has a definition that accepts all results of a command, such as ´#/$defs/ftctl-rule-set´.

## Errors

Errors are printed as text on standard error, and ´ftctl help´ lists the exit codes. With ´-o json´, the last line on standard error is the same error
as an object of the type ` + value{kind: "form", form: formName("ft.Fault")}.String() + `, which the agents' API also returns. Exit code 3 is an answer, not an error, so it has no such line.

## Whether a command has changed something

Every command that accepts ´--dry-run´ adds the key ´changed´ to its output in a real run. The value is false if everything was already as
requested, so Ansible can use it for ´changed_when´. ´ftctl protect´ with several guests prints one object per guest.

´ftctl pair set´, ´ftctl group set´ and ´ftctl voters´ write their settings every time, so they always report a change. The commands that set up
hosts and certificates do not print JSON.

## Metadata of a guest

The role of each guest in a pair is stored in the guest's libvirt XML, so that it moves with the guest:

´´´xml
<metadata>
  <ft:pair xmlns:ft="https://ftagent.org/xmlns/pair/1" name="vm-1" role="secondary" mechanism="replicated"/>
</metadata>
´´´

In the following table, "role/generation" is the role and generation for which an attribute was written.

| Attribute or element | Stability | Description |
| --- | --- | --- |
| ´name´ | | The name of the pair. |
| ´role´ | | ´primary´ or ´secondary´. |
| ´mechanism´ | | ´replicated´, ´mirror´ or ´colo´. |
| ´separation´ | + | A separation level that is wider than the policy's. |
| ´separate-by´ | + | The labels in which the two hosts must differ, such as ´rack power´. It replaces the policy's separation. |
| ´pinned´ | + | If ´true´, the secondary is never moved. |
| ´bandwidth´, ´downtime-max´, ´auto-converge´, ´post-copy´, ´timeout-per-gib´ | + | This pair's overrides of the ´[migration]´ settings, as set by ´ftctl pair set´. |
| ´generation´ | + | The sequence number of the secondary. Mirrored and COLO pairs only. |
| ´state´ | + | The state of the protection. Mirrored and COLO pairs only. |
| ´strict´ | + | Whether the guest is paused while its secondary moves. Mirrored and COLO pairs only. |
| ´fenced´ | + | Whether the secondary must not be promoted. Mirrored and COLO pairs only. |
| ´made´ | + | The generation for which this host created the images. Verifications of earlier generations applied to other images. Mirrored guests only. |
| ´uncompared´ | + | Present if the replica has caught up after a failover but has not been compared with the guest yet. It contains role/generation and the real values of ´state´ and ´fenced´. Those two attributes are then set as for an incomplete sync. Mirrored guests only. |
| ´images´ | + | Contains role/generation, followed by a digest of the path of each image that ftagent may delete. It is ignored if the instance has a different role or generation. Mirrored and COLO pairs only. |
| ´exports´, ´drops´ | + | Present after a disk was detached. ´exports´ contains role/generation, followed by the number of each of a replica's exports. ´drops´ counts how often a disk was removed from the replicas. Mirrored guests only. |
| ´uuid´ | + | The guest that this element belongs to. A clone with a different UUID is not part of the pair. Mirrored guests only. |
| ´peer´, ´ports´, ´net´, ´disk´ | + | Child elements that describe the other host, the ports between the two hosts, the network devices and the disks. Mirrored and COLO pairs only. |

The agent ignores anything else in this element, and raises an alarm about it. If a guest's pair name, role or mechanism is unclear, the guest
is treated as unpaired and is not moved.

The XML of each member of a group describes the whole group:

´´´xml
<ftgroup:group xmlns:ftgroup="https://ftagent.org/xmlns/group/1" name="db" keep="2" version="1">
  <ftgroup:member uuid="…">pg-1</ftgroup:member>
  <ftgroup:member uuid="…" pinned="true">pg-2</ftgroup:member>
  <ftgroup:member uuid="…">pg-3</ftgroup:member>
</ftgroup:group>
´´´

´keep´ is the number of members that must survive the loss of any one fault domain. The optional ´separate-by´ has the same meaning as for a pair.
If the members' descriptions differ, the one with the highest ´version´ is used.

## Types
`)

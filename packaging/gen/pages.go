package main

import "time"

const configHead = `# NAME

ftagent.toml - configuration file of ftagent

# SYNOPSIS

*/etc/ftagent/ftagent.toml*

# DESCRIPTION

The file uses TOML. Every setting has a default, so a single host works with an empty file. For a cluster, **ftctl cluster init** and
**ftctl join** write the necessary settings.

` + values + `
To check the file, run **ftagent validate**, which lists every mistake with its line number. The agent itself ignores settings that it does not know,
such as those of a newer version, and logs a warning for each.

To apply changes to the labels, the notification receivers or **host.cordoned**, run **systemctl reload ftagent**, which sends SIGHUP. For any other
setting, restart the agent. A restart does not affect running guests.

A value that you set for the whole cluster with **ftctl config set** overrides the file, and needs no restart. **ftctl config list** shows the settings
for which this is possible.

`

const configNotify = `# [[notify]]

Each entry describes a program or webhook that receives notifications. A receiver gets its messages as long as at least one host on which it is
configured is alive. To test the receivers, run **ftctl notify test**.

`

const configMail = `# [[mail]]

Each entry describes a receiver that gets notifications by email.

`

const configFence = `# [[fence]]

Each entry describes a fence device, which can power off hosts. Configure the devices on every voter. If a host has several devices, they are tried
in the order of the file. To test them, run **ftctl fence --test**.

`

const configTail = `# FILES

*/etc/ftagent/ftagent.toml*

# SEE ALSO

**ftagent**(8), **ftctl**(1)
`

// agentPage returns the manual page ftagent(8) as Markdown.
func agentPage(date time.Time) string {
	return title("ftagent", 8, date, "System administration") + `# NAME

ftagent - high availability for KVM guests under libvirt

# SYNOPSIS

**ftagent run** [**--config** *FILE*]

**ftagent validate** [**--config** *FILE*]

**ftagent recover** [**--config** *FILE*] [**--yes**]

**ftagent relay** [**guests**]

**ftagent prepare-shutdown** [**--config** *FILE*]

**ftagent version**

# DESCRIPTION

**ftagent** mirrors the disks of a guest (a virtual machine) to hosts in other racks, and needs neither shared storage nor fence devices. If the guest's host or its
whole rack fails, the guest boots from a replica, with every acknowledged write. The agent runs on every host, next to libvirt. The agents elect a
leader, which places the replicas and decides on failovers. ftagent changes only the guests that you have protected, either directly or with a standing rule.

**run** runs the agent until it receives SIGTERM or SIGINT. Guests and running migrations continue without it. SIGHUP reloads the labels, the notification receivers and
**host.cordoned**.

**validate** lists every mistake in the configuration and in the files that it names. It also shows the address at which other hosts reach this one.

**recover** makes this host the only voter after most voters have been lost permanently. It shows what it will do, and asks for confirmation. On the
survivor of a two-host cluster, it also brings all guests back.

**relay** runs the process through which the mirrored guests of this host write to their replicas. Their writes wait while it is down.
It runs as *ftagent-relay.service*. The agent's service starts the relay, but does not stop it. **relay guests** lists the guests that use the relay.

**archive** runs the backup server, which pulls restore points from the cluster to a machine outside it. It runs as *ftagent-archive.service*, and
reads */etc/ftagent-archive/archive.toml*.

**prepare-shutdown** lets the guests of other hosts continue without their replicas on this host. If this host is one of two voters, the other
one becomes the only voter. This host's protected guests then move to the hosts of their replicas, unless **protect.on_shutdown** is *stop*.
The guests that stay start again when it boots. *ftagent-shutdown.service* runs this command when the host shuts down.

To manage the cluster, use **ftctl**(1).

# OPTIONS

**-c**, **--config** *FILE*
: The configuration file. The default is */etc/ftagent/ftagent.toml*.

# EXIT STATUS

**0**
: Success.

**1**
: Failure.

**2**
: Invalid usage or configuration, or another host has the same name. systemd does not restart the agent after this status.

# FIRST STEPS

1. Set **rack** (or other labels) under **[host.labels]** in */etc/ftagent/ftagent.toml*.
2. For more than one host, see **ftctl-cluster-init**(1), which also starts the agent.
3. For a single host, run **ftagent validate**, **systemctl enable --now ftagent** and **ftctl status**.

# FILES

*/etc/ftagent/ftagent.toml*
: The configuration. See **ftagent.toml**(5).

*/etc/ftagent/promote.d*
: Programs that promote the secondary of a replicated pair. See "Provide a promotion program" in **ftagent**(7).

*/etc/ftagent/move.d*
: Programs that decide whether a member of a group may be moved. See "Transfer the application's leadership before a move" in **ftagent**(7).

*/etc/ftagent/address.d*
: Hooks that make the network address of a guest follow the guest. See "Move an address with a hook" in **ftagent**(7).

*/var/lib/ftagent*
: The agent's state. Never copy it to another host, and never restore it from a backup.

*/run/ftagent/ftagent.sock*
: The socket for **ftctl** on this host.

*/run/ftagent-relay*
: The relay's state, and the socket through which the agent controls it. Never delete this directory while mirrored guests are running. QEMU reaches the relay at 127.0.0.1:297.

*/etc/libvirt/hooks/qemu.d/50-ftagent*
: The hook that prevents libvirt from migrating a protected guest, or from starting it at boot or without the agent's consent.

*/usr/share/doc/ftagent/docs/install.md*
: The installation guide, including the ports to open in the firewall.

# SEE ALSO

**ftagent**(7) for operations and troubleshooting, **ftctl**(1), **ftagent.toml**(5), **libvirtd**(8)
`
}

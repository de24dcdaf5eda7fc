package api

import (
	"slices"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft/wire"
)

//go:generate go run ./gen

// Endpoints returns the table of the requests that the leader answers with a single response. An endpoint needs the role viewer
// and is not audited, unless its row gives another role and a name for the audit log.
func Endpoints() []Endpoint { return slices.Concat(publishedEndpoints(), internalEndpoints()) }

const (
	operatorRole = wire.AccessOperator
	adminRole    = wire.AccessAdmin
)

// publishedEndpoints returns the endpoints of the OpenAPI document. They must stay compatible with every edition of it that was
// published.
func publishedEndpoints() []Endpoint {
	type service = published.Service
	return []Endpoint{
		publish("GET /v1/cluster", service.GetCluster, "Get the health of the cluster."),
		publish("GET /v1/cluster/hosts", service.ListHosts, "List the hosts."),
		publish("GET /v1/cluster/hosts/{host}", service.GetHost, "Get a host."),
		publish("GET /v1/cluster/events", service.ListEvents, "List the recent events."),
		publish("GET /v1/cluster/report", service.GetReport, "Report the guests' availability and backups. The cluster keeps its record for 400 days."),
		publish("GET /v1/cluster/guests", service.ListGuests, "List the guests."),
		publish("GET /v1/cluster/guests/{guest}", service.GetGuest, "Get a guest."),

		publish("PUT /v1/cluster/guests/{guest}/protection", service.ProtectGuest,
			"Protect a guest, or change its protection. An omitted key keeps its current value. The task ends when all replicas are in sync.").as(adminRole, "protect"),
		publish("DELETE /v1/cluster/guests/{guest}/protection", service.UnprotectGuest,
			"Unprotect a guest. This deletes its replicas, and exempts it from standing rules. The guest keeps running.").as(adminRole, "unprotect"),
		publish("POST /v1/cluster/guests/{guest}/start", service.StartGuest,
			"Start a mirrored guest. If its host is lost, it is failed over. A start beyond the host's memory limit is refused by default.").as(operatorRole, "start"),
		publish("POST /v1/cluster/guests/{guest}/stop", service.StopGuest,
			"Stop a mirrored guest. The task fails if the guest is still running after five minutes.").as(operatorRole, "stop"),
		publish("POST /v1/cluster/guests/{guest}/switchover", service.SwitchOverGuest,
			"Move a protected guest without stopping it. If the destination has no replica, one is moved there first. "+
				"Only an admin may move a guest whose disks are all on shared storage.").as(operatorRole, "switchover"),
		publish("POST /v1/cluster/guests/{guest}/failover", service.FailOverGuest,
			"Start a guest from its replica after the loss of its host.").as(operatorRole, "failover"),
		publish("POST /v1/cluster/guests/{guest}/failback", service.FailBackGuest,
			"Return a guest to its preferred host without stopping it.").as(operatorRole, "failback"),
		publish("POST /v1/cluster/guests/{guest}/resize", service.ResizeDisk,
			"Grow a disk of a running guest, together with its replicas.").as(adminRole, "resize"),
		publish("POST /v1/cluster/guests/{guest}/verify", service.VerifyGuest,
			"Compare the replicas of a running guest with its disks. The task fails if they differ.").as(operatorRole, "verify"),
		publish("GET /v1/cluster/stale-copies", service.ListStaleCopies, "List the stale copies."),
		publish("POST /v1/cluster/guests/{guest}/discard", service.DiscardStaleCopy,
			"Delete a stale copy of a guest from a host. The guest itself may no longer exist.").as(adminRole, "discard"),
		publish("GET /v1/cluster/guests/{guest}/restore-points", service.ListRestorePoints, "List the restore points of a guest."),
		publish("POST /v1/cluster/guests/{guest}/restore-points", service.TakeRestorePoint,
			"Take a restore point at each archive of a guest.").as(operatorRole, "point"),
		publish("POST /v1/cluster/guests/{guest}/restore", service.RestoreGuest,
			"Roll a guest back to a restore point. The guest is shut down, its current state is saved as a restore point, and it is started afterwards.").as(adminRole, "restore"),

		publish("POST /v1/cluster/hosts/{host}/drain", service.DrainHost,
			"Drain a host or a fault domain. It accepts no guests or replicas until it is reopened.").as(operatorRole, "drain"),
		publish("POST /v1/cluster/hosts/{host}/reopen", service.ReopenHost,
			"End the drain of a host or a fault domain. This cancels the drain's task. Nothing is moved back.").as(operatorRole, "reopen"),

		publish("GET /v1/cluster/settings", service.ListSettings, "List the cluster settings."),
		publish("PATCH /v1/cluster/settings", service.ChangeSettings,
			"Set or remove cluster settings. Either all changes are made or none.").as(adminRole, "config"),
		publish("GET /v1/cluster/rules", service.ListRules, "List the standing rules."),
		publish("PUT /v1/cluster/rules/{pattern}", service.SetRule,
			"Create or replace a standing rule. Guests that are already protected do not change.").as(adminRole, "set rule"),
		publish("DELETE /v1/cluster/rules/{pattern}", service.RemoveRule,
			"Remove a standing rule. Its guests stay protected.").as(adminRole, "remove rule"),

		publish("GET /v1/cluster/tasks", service.ListTasks, "List the tasks. The list has all running tasks, and the last 256 that have ended."),
		publish("GET /v1/cluster/tasks/{id}", service.GetTask, "Get a task, or wait for it. The status is 200 even if the task has failed."),
		publish("POST /v1/cluster/tasks/{id}/cancel", service.CancelTask,
			"Cancel a task. It then fails with the cause cancelled. The response describes the cancellation, and not that task.").as(operatorRole, "cancel"),
	}
}

// internalEndpoints returns the endpoints for the methods of Operator, which ftctl uses. Run go generate after a change.
func internalEndpoints() []Endpoint {
	return []Endpoint{
		plain("GET /v1/status", Operator.Status),
		custom("GET /v1/snapshot", Operator.Snapshot, func(g guardedOperator) action { return g.snapshot }),
		plain("GET /v1/history", Operator.History),
		plain("GET /v1/plans", Operator.Plans),
		named("GET /v1/plans/{id}", Operator.Run),
		named("GET /v1/plans/{id}/proposal", Operator.Plan),
		named("GET /v1/failovers/{pair}", Operator.FailoverStatus),
		named("GET /v1/fences/{host}", Operator.Fencing),
		plain("GET /v1/leader", Operator.Leader),
		plain("GET /v1/config", Operator.Config),
		plain("GET /v1/configuration", Operator.Configuration),
		plain("GET /v1/voters", Operator.Voters),
		plain("GET /v1/tasks", Operator.Operations),
		posted("POST /v1/tasks/watch", Operator.WatchOperation),
		posted("POST /v1/preflight", Operator.Preflight),
		posted("POST /v1/protections/all", Operator.ProtectAll),
		posted("POST /v1/wishes/progress", Operator.ReplicaProgress),

		posted("POST /v1/plans", Operator.Propose).as(operatorRole, "make a plan").withDryRun(),
		custom("POST /v1/plans/{id}/apply", Operator.Apply, func(g guardedOperator) action { return withBody(decodeStrict, g.apply) }).as(operatorRole, "apply plan").withDryRun(),
		posted("POST /v1/operations", Operator.Operate).as(operatorRole, operation).withDryRun(),
		guarded("POST "+tasksPath, Operator.Submit, guardedOperator.submit).as(operatorRole, submission).withDryRun(),
		posted("POST /v1/tasks/cancel", Operator.CancelOperation).as(operatorRole, "cancel").withDryRun(),
		guarded("POST /v1/failovers", Operator.StartFailover, guardedOperator.failover).as(operatorRole, "failover").withDryRun(),
		posted("POST /v1/failbacks", Operator.Failback).as(operatorRole, "failback").withDryRun(),
		posted("POST /v1/suspensions", Operator.Suspend).as(operatorRole, "suspend mirroring").withDryRun(),
		posted("POST /v1/power", Operator.Power).as(operatorRole, "power").withDryRun(),
		posted("POST /v1/verifications", Operator.Verify).as(operatorRole, "verify").withDryRun(),
		posted("POST /v1/testboots", Operator.StartTestBoot).as(operatorRole, "test boot").withDryRun(),
		named("GET /v1/testboots/{host}", Operator.TestBootOn).as(operatorRole, ""), // not for viewers: it shows a guest's screen
		posted("POST /v1/leader", Operator.Transfer).as(operatorRole, "hand leadership over").withDryRun(),
		posted("POST /v1/notify/test", Operator.TestNotify).as(operatorRole, "notify test"),

		guarded("POST /v1/fences", Operator.Fence, guardedOperator.fence).as(adminRole, "fence").withDryRun(),
		posted("POST /v1/protections", Operator.Protect).as(adminRole, "protect").withDryRun(),
		posted("POST /v1/protections/end", Operator.Unprotect).as(adminRole, "unprotect").withDryRun(),
		posted("POST /v1/discards", Operator.Discard).as(adminRole, "discard").withDryRun(),
		posted("POST /v1/wishes", Operator.WantReplicas).as(adminRole, "request replicas").withDryRun().withOwnClient(),
		posted("POST /v1/rules", Operator.ChangeRules).as(adminRole, "change the rules").withDryRun(),
		posted("POST /v1/archives", Operator.ChangeArchive).as(adminRole, "archive").withDryRun(),
		posted("POST /v1/resizes", Operator.Resize).as(adminRole, "resize").withDryRun(),
		posted("POST /v1/settings", Operator.ChangeProtection).as(adminRole, "change protection").withDryRun(),
		posted("POST /v1/protections/changes", Operator.ChangeGuests).as(adminRole, "change protections").withDryRun(),
		posted("POST /v1/voters", Operator.ChangeVoters).as(adminRole, "voters").withDryRun(),
		posted("POST /v1/config", Operator.ChangeConfig).as(adminRole, "config").withDryRun(),
		posted("POST /v1/upgrade", Operator.FinishUpgrade).as(adminRole, "finish the upgrade").withDryRun(),
		custom("POST /v1/keys/ring", Operator.ChangeKeyring, func(g guardedOperator) action { return byBody(decodeLenient, g.ChangeKeyring) }).as(adminRole, "change the gossip key").withDryRun(),
		custom("PUT /v1/pairs/{name}", Operator.SetPair, func(g guardedOperator) action { return withBody(decodeStrict, g.setPair) }).as(adminRole, "pair set").withDryRun(),
		removal("DELETE /v1/pairs/{name}", Operator.UnsetPair).as(adminRole, "pair unset").withDryRun(),
		custom("PUT /v1/groups/{name}", Operator.SetGroup, func(g guardedOperator) action { return withBody(decodeStrict, g.setGroup) }).as(adminRole, "group set").withDryRun(),
		removal("DELETE /v1/groups/{name}", Operator.UnsetGroup).as(adminRole, "group unset").withDryRun(),
	}
}

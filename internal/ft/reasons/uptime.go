package reasons

// These are the causes of the periods in the record of uptime. The record stores their texts, and compares them with those of later periods.
var (
	PeriodPausedByAgent   = note("period-paused-by-agent", "its agent has paused it")
	PeriodRollbackFailed  = note("period-rollback-failed", "its rollback has failed")
	PeriodRollbackBlocked = note("period-rollback-blocked", "its rollback has waited for another guest that could not be restored")
	PeriodRolledBack      = note("period-rolled-back", "it was rolled back")
	PeriodOfMaintenance   = note("period-of-maintenance", "maintenance of {host}")
	PeriodOfHostLoss      = note("period-of-host-loss", "loss of {host}")
	PeriodHostUnreachable = note("period-host-unreachable", "{host} was unreachable")
	PeriodAfterFailover   = note("period-after-failover", "it had no new replica yet after its failover")
)

// These are the events that the record of uptime adds.
var (
	UptimeUnrecorded   = note("uptime-unrecorded", "no leader has recorded the guests for up to {duration}")
	BootedWhileStopped = note("booted-while-stopped", "{host} has booted again while all guests were stopped")
)

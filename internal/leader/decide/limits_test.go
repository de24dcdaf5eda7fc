package decide

import "time"

// These are the limits and delays that the tests expect of the packages below. Each has the name of the constant that it mirrors.
const (
	capacityTimeout          = 30 * time.Second
	catchUpSlotTimeout       = 10 * time.Second
	changeReportDelay        = 5 * time.Second
	deadTimeout              = time.Minute
	drainCooldown            = 10 * time.Minute
	drainDelay               = 4 * time.Second
	drainRetryInterval       = time.Minute
	drillPauseTimeout        = 30 * time.Second
	dropReportTimeout        = 15 * time.Second
	executingHostWaitMax     = 10 * time.Minute
	failuresBeforeNext       = 2
	firstMetadataTimeout     = 15 * time.Second
	followUpInterval         = 30 * time.Second
	followUpTimeout          = 10 * time.Minute
	giveUpDelay              = 10 * time.Second
	goneConfirmDelay         = 10 * time.Second
	logResyncVerifyDelay     = time.Hour
	pauseResendInterval      = 2 * time.Second
	probeInterval            = time.Second
	promotionLimit           = time.Hour + 5*time.Minute
	repairDelayFirst         = 2 * time.Second
	repairDelayMax           = 5 * time.Minute
	repairProbation          = 10 * time.Second
	restartPermissionTimeout = 10 * time.Minute
	strandedMax              = 32
	strandedReports          = 8
	turnTimeout              = 10 * time.Second
	unorderedWaitMax         = 5 * time.Second
	unsetResendInterval      = 5 * time.Second
	verifyRetryDelay         = time.Hour
)

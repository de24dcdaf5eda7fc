package reasons

// A request names something that does not exist.
var (
	UnknownHost         = refusal("unknown-host", "{name} is not a host", "`ftctl hosts` lists them")
	UnknownPair         = refusal("unknown-pair", "no protected guest {name}", "`ftctl guests` lists them")
	UnknownGroup        = refusal("unknown-group", "no group {name}", "`ftctl group list` shows them")
	UnknownGuest        = refusal("unknown-guest", "no guest {name} was found on any host", "see `virsh list` on its host")
	UnknownGuestOnHost  = refusal("unknown-guest-on-host", "no guest {name} on {host}", "see `virsh list` on that host")
	UnknownArchiveName  = refusal("unknown-archive-name", "there is no archive {name}")
	UnknownPlan         = refusal("unknown-plan", "no plan {plan} is stored: see `ftctl plan list`", "create a new plan: `ftctl rebalance --dry-run`")
	UnknownRule         = refusal("unknown-rule", "no rule has the pattern {pattern}", "see `ftctl rule list`")
	UnknownAwaitedGuest = refusal("unknown-awaited-guest", "--after {name}: there is no such protected guest")
	HostHasNoSuchGuest  = refusal("host-has-no-such-guest", "{host} has no guest {name}")
	PlanNotApplied      = refusal("plan-not-applied", "plan {plan} has not been applied", "apply one with: `ftctl rebalance`")
	NoPlanApplied       = refusal("no-plan-applied", "no plan has been applied yet", "apply one with: `ftctl rebalance`")
)

// A name does not identify one guest.
var (
	NameRunsTwice  = refusal("name-runs-twice", "there is a guest {guest} on {host} and on {other_host}. A replica has the name of its guest, so rename one")
	NameIsOffTwice = refusal("name-is-off-twice", "there is a guest {guest} on {host} and on {other_host}, and both are shut off. Start the right one, or undefine the other")
	NameNeedsHost  = refusal("name-needs-host", "there is a guest {guest} on {host} and on {other_host}: specify it as {full_name}")
)

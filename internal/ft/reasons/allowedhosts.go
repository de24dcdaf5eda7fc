package reasons

// These are about a guest that is outside its allowed hosts, or is missing from a placement rule.
var (
	GuestOutsideAllowed   = warning("guest-outside-allowed-hosts", "{guest} is outside its allowed hosts on {hosts}")
	ReplicaOutsideAllowed = warning("replica-outside-allowed-hosts", "{guest} has a {replica} outside its allowed hosts on {hosts}")
	NeedsRebalance        = warning("needs-rebalance", "{problem}; run `ftctl rebalance`")
	NoAllowedHostLeft     = warning("no-allowed-host-left", "no other allowed host can take a copy of it, so allow or reopen a host, or request fewer replicas")
	RuleNamesUnprotected  = warning("rule-names-unprotected", "rule {rule} names guests that are not protected now: {guests}")
)

// These refuse a choice of allowed or preferred hosts.
var (
	AllowedHostsInvalid     = refusal("allowed-hosts-invalid", "allowed hosts: {error}")
	SelectorMatchesNoHost   = refusal("selector-matches-no-host", "allowed hosts: {selector} matches no host that can run guests", "`ftctl hosts -o wide` lists the hosts and their labels")
	TooFewAllowedHosts      = refusal("too-few-allowed-hosts", "allowed hosts: {selectors} matches fewer than two hosts, so the guest could have no replica", "allow at least two hosts in different fault domains")
	AllowedHostsInOneDomain = refusal("allowed-hosts-in-one-domain", "the allowed hosts {selectors} leave no place for a replica, because no two of them are in different fault domains", "allow hosts in at least two fault domains; `ftctl hosts -o wide` lists their labels")
	PreferredHostUnknown    = refusal("preferred-host-unknown", "the preferred host {host} is not a host that can run guests", "see `ftctl hosts`")
	PreferredHostNotAllowed = refusal("preferred-host-not-allowed", "the preferred host {host} is not among the allowed hosts, {selectors}", "prefer another host, or change --allowed-hosts")
	RestoreHostNotAllowed   = refusal("restore-host-not-allowed", "{guest} cannot be restored on {host}, which is not among the allowed hosts of {original}", "choose another host, or first allow it with `ftctl protect {original} --allowed-hosts HOSTS`")
)

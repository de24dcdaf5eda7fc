// Package allowedhosts applies an operator's restriction of the hosts that a guest may use.
package allowedhosts

// Package compliance records in the ledger whether each guest is placed as the policy requires.
package compliance

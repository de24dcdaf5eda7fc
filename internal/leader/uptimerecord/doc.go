// Package uptimerecord keeps the ledger's record of each guest's outages and backups up to date.
package uptimerecord

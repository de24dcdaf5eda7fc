// Package backups keeps the leader in contact with the archives, which are the backup servers.
package backups

// Package archives keeps the ledger's record of each archive, which is a backup server.
package archives

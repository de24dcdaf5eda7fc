// Package verify chooses the replicas to compare with their guests.
package verify

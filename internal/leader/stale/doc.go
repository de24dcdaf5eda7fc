// Package stale decides what becomes of the copies that a guest no longer uses.
package stale

// Package restores decides whether a guest may be restored from an archive.
package restores

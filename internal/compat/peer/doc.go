// Package peer lets today's programs talk to those of released versions. Its callers use today's requests and answers, and never ask
// which version the other side has. Each part names the last release that needs it, and is deleted when support for that release ends.
package peer

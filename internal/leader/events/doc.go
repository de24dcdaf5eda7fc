// Package events derives the events that no decision causes, such as the loss of a host.
package events

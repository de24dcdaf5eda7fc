// Package fencing powers hosts off through the fence devices that this host can reach.
package fencing

// Package pause ends an operator's pause of the cluster when its time has come.
package pause

// Package switchover decides whether a guest may be switched over to its replica.
package switchover

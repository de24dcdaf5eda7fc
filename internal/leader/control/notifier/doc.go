// Package notifier sends notifications of problems, failovers and restarts.
package notifier

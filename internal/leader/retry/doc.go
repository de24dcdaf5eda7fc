// Package retry says what may help after a move has failed, and how long to wait before the next attempt.
package retry

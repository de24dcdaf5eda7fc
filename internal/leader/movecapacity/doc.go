// Package movecapacity counts the capacity that the moves of a plan need on their destinations.
package movecapacity

// Package starts decides in which order the guests that are down may start.
package starts

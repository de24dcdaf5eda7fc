// Package voters chooses the voters, and the next change that leads to them.
package voters

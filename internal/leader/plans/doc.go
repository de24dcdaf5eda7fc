// Package plans begins the plans that need no operator.
package plans

// Package decide has Step, which makes all of the leader's decisions for one moment, in their order.
package decide

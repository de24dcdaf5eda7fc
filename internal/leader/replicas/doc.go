// Package replicas gives each guest the number of replicas that it should have.
package replicas

// Package contact tells from reports which guests have lost contact with their replicas.
package contact

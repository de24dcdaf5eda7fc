// Package lease stops a primary that may no longer serve.
package lease

// Package lookup finds the host, guest or group that a request names, or says why there is none.
package lookup

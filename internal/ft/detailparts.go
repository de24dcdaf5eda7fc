package ft

import (
	"cmp"
	"errors"
	"fmt"
)

// DetailParts is what a host knows about the sentence with which it explains a failure, so that the leader need not search the sentence.
type DetailParts struct {
	// The code of a reason in the sentence. Omitted if the host knows none.
	ReasonCode string `json:"reason_code,omitempty"`
	// The host, if the whole sentence is "on HOST, PROBLEM".
	Host HostID `json:"host,omitempty"`
	// The problem, if the whole sentence is "on HOST, PROBLEM".
	Problem string `json:"problem,omitempty"`
}

// Refusal returns the reason as a refusal with the given code.
func (r Reason) Refusal(code string) *Refusal {
	return &Refusal{Code: code, Detail: r.String(), Parts: DetailParts{ReasonCode: cmp.Or(r.Codes()...)}}
}

// RefusalOn returns the refusal for a problem on a host.
func RefusalOn(host HostID, code, problem string) *Refusal {
	return &Refusal{Code: code, Detail: onHost(host, problem), Parts: DetailParts{Host: host, Problem: problem}}
}

// HostError is an error on a host that is not a refusal.
type HostError struct {
	Host HostID
	Err  error
}

func (e *HostError) Error() string { return onHost(e.Host, e.Err.Error()) }

func (e *HostError) Unwrap() error { return e.Err }

func onHost(host HostID, problem string) string { return fmt.Sprintf("on %s, %s", host, problem) }

// PartsOf returns the parts of the text of an error, which must not be nil.
func PartsOf(err error) (parts DetailParts) {
	if refusal, isRefusal := errors.AsType[*Refusal](err); isRefusal {
		parts = refusal.Parts
	} else if failure, isOnHost := errors.AsType[*HostError](err); isOnHost {
		parts = DetailParts{Host: failure.Host, Problem: failure.Err.Error()}
	}
	if onHost(parts.Host, parts.Problem) != err.Error() { // A wrapping error has added words, which the two parts would omit.
		return DetailParts{ReasonCode: parts.ReasonCode}
	}
	return parts
}

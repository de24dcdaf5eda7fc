package main

import (
	"context"
	"errors"

	"ftagent/internal/ft/wire"
)

// The tests of package agent cover what an agent remembers.
func (a *agent) LastStatus(context.Context) (wire.LastStatus, error) {
	return wire.LastStatus{}, errors.ErrUnsupported
}

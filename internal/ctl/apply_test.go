package ctl

import (
	"context"

	"ftagent/internal/ft/wire"
)

func (f *fake) Configuration(context.Context) (wire.Configuration, error) {
	return wire.Configuration{}, f.err
}

package api_test

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

func (b *backend) SelftestHost(_ context.Context, host ft.HostID) (wire.SelftestHost, error) {
	return wire.SelftestHost{}, b.got("selftest host", "", host)
}

func (b *backend) ChangeSelftest(_ context.Context, o wire.SelftestOrder) error {
	return b.got("change selftest", "", o)
}

func (b *backend) CommandSelftest(_ context.Context, o wire.SelftestOrder) error {
	return b.got("tell selftest", "", o)
}

func (b *backend) ReadSelftest(_ context.Context, _ ft.HostID, uuid string) (wire.SelftestReading, error) {
	return wire.SelftestReading{}, b.got("read selftest", "", uuid)
}

func (b *backend) SelftestStatus(context.Context) (overview.Status, error) {
	return overview.Status{}, b.got("selftest status", "", nil)
}

func (b *backend) ForgetSelftests(context.Context) error { return b.got("forget selftests", "", nil) }

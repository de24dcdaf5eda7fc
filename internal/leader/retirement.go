package leader

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

// Retirement returns the entry that retires a guest's copies up to a generation, because an operator has replaced them with older
// data. unmarked is the host whose copy may have no metadata, or empty if there is none.
func Retirement(uuid string, upTo int, unmarked ft.HostID) ledger.Entry {
	return ledger.Entry{Kind: ledger.EntryObserved, Retired: &ledger.PassedOver{UUID: uuid, UpTo: upTo, Retired: upTo, Unmarked: unmarked}}
}

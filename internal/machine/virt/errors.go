package virt

import "errors"

// ErrUnknownOutcome means that a migration was started, and that its result is not known. It is not a failure: check
// where the guest runs before doing anything else.
var ErrUnknownOutcome = errors.New("outcome unknown")

// ErrMoving means that a guest's metadata cannot be changed because the guest is being migrated. Retry after the migration.
var ErrMoving = errors.New("the guest is being migrated")

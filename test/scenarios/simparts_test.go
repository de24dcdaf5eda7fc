package scenarios

import "ftagent/internal/sim/qemusim"

var simParts = map[Event]qemusim.Part{OnWithoutPool: qemusim.Pool, OnWithoutBridge: qemusim.Bridge, OnWithoutMemory: qemusim.Memory}

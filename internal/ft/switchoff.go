package ft

// SwitchOff is a lost host that the leader is switching off automatically, until it is off or is heard
// again. A new leader continues with it.
type SwitchOff struct {
	Control
	Attempt int  `json:"attempt"`           // number of the attempt
	Running bool `json:"running,omitempty"` // the devices may have been told to switch it off, and have not answered yet
	// Detail is why the last completed attempt failed.
	Detail string `json:"detail,omitempty"`
}

// SwitchOff returns the state of switching a host off automatically, or nil.
func (c Controls) SwitchOff(host HostID) *SwitchOff {
	for i := range c.SwitchOffs {
		if c.SwitchOffs[i].Target == string(host) {
			return &c.SwitchOffs[i]
		}
	}
	return nil
}

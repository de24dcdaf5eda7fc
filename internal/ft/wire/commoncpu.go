package wire

import "ftagent/internal/ft"

// CommonCPU is the best CPU that all hosts can give to a guest, as computed by libvirt.
type CommonCPU struct {
	Model   string         `json:"model,omitempty"`   // libvirt's name of the CPU model; omitted if Error is set
	Require ft.CPUFeatures `json:"require,omitempty"` // the features that all hosts have in addition to those of the model
	Disable ft.CPUFeatures `json:"disable,omitempty"` // the features of the model that some host does not have
	Error   string         `json:"error,omitempty"`   // why there is no common CPU
}

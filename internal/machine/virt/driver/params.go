package driver

import "github.com/digitalocean/go-libvirt"

// Params are libvirt's typed parameters, as go-libvirt decodes them.
type Params []libvirt.TypedParam

// Number returns a parameter of any integer type, or 0 if it is missing.
func (ps Params) Number(field string) uint64 {
	for _, p := range ps {
		if p.Field != field {
			continue
		}
		switch v := p.Value.I.(type) {
		case int32:
			return uint64(max(v, 0))
		case uint32:
			return uint64(v)
		case int64:
			return uint64(max(v, 0))
		case uint64:
			return v
		}
	}
	return 0
}

// Text returns a parameter of the type string, or an empty string if it is missing.
func (ps Params) Text(field string) string {
	for _, p := range ps {
		if s, ok := p.Value.I.(string); ok && p.Field == field {
			return s
		}
	}
	return ""
}

// TextParam returns a parameter of the type string.
func TextParam(field, v string) libvirt.TypedParam {
	return libvirt.TypedParam{Field: field, Value: *libvirt.NewTypedParamValueString(v)}
}

// NumberParam returns a parameter of the type unsigned long long.
func NumberParam(field string, v uint64) libvirt.TypedParam {
	return libvirt.TypedParam{Field: field, Value: *libvirt.NewTypedParamValueUllong(v)}
}

// Int32Param returns a parameter of the type int.
func Int32Param(field string, v int) libvirt.TypedParam {
	return libvirt.TypedParam{Field: field, Value: *libvirt.NewTypedParamValueInt(int32(v))}
}

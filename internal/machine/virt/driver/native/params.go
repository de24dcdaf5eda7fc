//go:build libvirt_native

package native

/*
#cgo pkg-config: libvirt
#include <stdlib.h>
#include <string.h>
#include <libvirt/libvirt.h>
#include <libvirt/virterror.h>

// libvirt keeps its last error per thread, so it is copied before the return to Go.
static void ft_error(int *code, char **message) {
	virErrorPtr e = virGetLastError();
	*code = e ? e->code : VIR_ERR_INTERNAL_ERROR;
	*message = strdup(e && e->message ? e->message : "no reason given");
}

static int ft_migrate(virConnectPtr lv, unsigned char *uuid, char *dest, virTypedParameterPtr ps, unsigned int n,
		unsigned int flags, int *code, char **message) {
	virDomainPtr d = virDomainLookupByUUID(lv, uuid);
	int ret = d ? virDomainMigrateToURI3(d, dest, ps, n, flags) : -1;
	if (ret < 0) ft_error(code, message);
	if (d) virDomainFree(d);
	return ret;
}

static int ft_job_stats(virConnectPtr lv, unsigned char *uuid, int *type, virTypedParameterPtr *ps, int *n,
		unsigned int flags, int *code, char **message) {
	virDomainPtr d = virDomainLookupByUUID(lv, uuid);
	int ret = d ? virDomainGetJobStats(d, type, ps, n, flags) : -1;
	if (ret < 0) ft_error(code, message);
	if (d) virDomainFree(d);
	return ret;
}

// cgo cannot read a union.
static virTypedParameterPtr ft_at(virTypedParameterPtr ps, int i) { return ps + i; }
static int ft_int(virTypedParameterPtr p) { return p->value.i; }
static unsigned int ft_uint(virTypedParameterPtr p) { return p->value.ui; }
static long long ft_llong(virTypedParameterPtr p) { return p->value.l; }
static unsigned long long ft_ullong(virTypedParameterPtr p) { return p->value.ul; }
static double ft_double(virTypedParameterPtr p) { return p->value.d; }
static int ft_boolean(virTypedParameterPtr p) { return p->value.b; }
static char *ft_string(virTypedParameterPtr p) { return p->value.s; }
*/
import "C"

import (
	"fmt"
	"unsafe"

	"github.com/digitalocean/go-libvirt"
	lib "libvirt.org/go/libvirt"
)

// The two calls below pass typed parameters on unchanged, whatever their names, so that a new parameter works in both drivers.
// libvirt.org/go/libvirt uses structs instead, and its struct for migrations also sends every bandwidth limit as
// bandwidth.postcopy (v1.11006).

// DomainMigratePerform3Params calls virDomainMigrateToURI3. The method is named after the RPC that this function sends in a
// peer-to-peer migration.
func (l *nativeLink) DomainMigratePerform3Params(dom libvirt.Domain, dest libvirt.OptString, params []libvirt.TypedParam, _ []byte, flags libvirt.DomainMigrateFlags) ([]byte, error) {
	ps, n, err := pack(params)
	defer C.virTypedParamsFree(ps, n)
	if err != nil {
		return nil, err
	}
	uri := C.CString(orEmpty(dest))
	defer C.free(unsafe.Pointer(uri))
	return nil, l.raw(func(lv C.virConnectPtr, code *C.int, message **C.char) C.int {
		return C.ft_migrate(lv, (*C.uchar)(&dom.UUID[0]), uri, ps, C.uint(n), C.uint(flags), code, message)
	})
}

// DomainGetJobStats is virDomainGetJobStats.
func (l *nativeLink) DomainGetJobStats(dom libvirt.Domain, flags libvirt.DomainGetJobStatsFlags) (int32, []libvirt.TypedParam, error) {
	var kind, n C.int
	var ps C.virTypedParameterPtr
	err := l.raw(func(lv C.virConnectPtr, code *C.int, message **C.char) C.int {
		return C.ft_job_stats(lv, (*C.uchar)(&dom.UUID[0]), &kind, &ps, &n, C.uint(flags), code, message)
	})
	defer C.virTypedParamsFree(ps, n)
	return int32(kind), unpack(ps, n), err
}

// raw makes a call that is missing in libvirt.org/go/libvirt.
func (l *nativeLink) raw(call func(lv C.virConnectPtr, code *C.int, message **C.char) C.int) error {
	return l.do(func(lv *lib.Connect) error {
		p, err := lv.RawPtr() // RawPtr takes a reference, which is not needed because enter and leave count the calls.
		if err != nil {
			return err
		}
		defer func() { _, _ = lib.CloseRawPtr(p) }()
		var code C.int
		var message *C.char
		if call(C.virConnectPtr(unsafe.Pointer(p)), &code, &message) >= 0 {
			return nil
		}
		defer C.free(unsafe.Pointer(message))
		return lib.Error{Code: lib.ErrorNumber(code), Message: C.GoString(message)}
	})
}

// pack converts go-libvirt's typed parameters to libvirt's C form. The caller must free the result, even after an error.
func pack(params []libvirt.TypedParam) (ps C.virTypedParameterPtr, n C.int, err error) {
	var space C.int
	for _, p := range params {
		name := C.CString(p.Field)
		var ret C.int
		switch v := p.Value.I.(type) {
		case int32:
			if p.Value.D == C.VIR_TYPED_PARAM_BOOLEAN {
				ret = C.virTypedParamsAddBoolean(&ps, &n, &space, name, C.int(v))
			} else {
				ret = C.virTypedParamsAddInt(&ps, &n, &space, name, C.int(v))
			}
		case uint32:
			ret = C.virTypedParamsAddUInt(&ps, &n, &space, name, C.uint(v))
		case int64:
			ret = C.virTypedParamsAddLLong(&ps, &n, &space, name, C.longlong(v))
		case uint64:
			ret = C.virTypedParamsAddULLong(&ps, &n, &space, name, C.ulonglong(v))
		case float64:
			ret = C.virTypedParamsAddDouble(&ps, &n, &space, name, C.double(v))
		case string:
			s := C.CString(v)
			ret = C.virTypedParamsAddString(&ps, &n, &space, name, s)
			C.free(unsafe.Pointer(s))
		default:
			ret = -1
		}
		C.free(unsafe.Pointer(name))
		if ret < 0 {
			return ps, n, libvirt.Error{Code: uint32(libvirt.ErrInvalidArg), Message: fmt.Sprintf("parameter %s: %v is not a value for libvirt", p.Field, p.Value.I)}
		}
	}
	return ps, n, nil
}

func unpack(ps C.virTypedParameterPtr, n C.int) (params []libvirt.TypedParam) {
	for i := range n {
		p := C.ft_at(ps, i)
		var v *libvirt.TypedParamValue
		switch p._type {
		case C.VIR_TYPED_PARAM_INT:
			v = libvirt.NewTypedParamValueInt(int32(C.ft_int(p)))
		case C.VIR_TYPED_PARAM_UINT:
			v = libvirt.NewTypedParamValueUint(uint32(C.ft_uint(p)))
		case C.VIR_TYPED_PARAM_LLONG:
			v = libvirt.NewTypedParamValueLlong(int64(C.ft_llong(p)))
		case C.VIR_TYPED_PARAM_ULLONG:
			v = libvirt.NewTypedParamValueUllong(uint64(C.ft_ullong(p)))
		case C.VIR_TYPED_PARAM_DOUBLE:
			v = libvirt.NewTypedParamValueDouble(float64(C.ft_double(p)))
		case C.VIR_TYPED_PARAM_BOOLEAN:
			v = libvirt.NewTypedParamValueBoolean(int32(C.ft_boolean(p)))
		case C.VIR_TYPED_PARAM_STRING:
			v = libvirt.NewTypedParamValueString(C.GoString(C.ft_string(p)))
		default:
			continue
		}
		params = append(params, libvirt.TypedParam{Field: C.GoString(&p.field[0]), Value: *v})
	}
	return params
}

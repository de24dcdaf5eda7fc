/* Loaded into fio: without structured replies QEMU reads as for a guest's device. With them it asks for holes first, and
 * a quorum asks the copy for those. It also lets a URI name certificates. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdbool.h>

struct nbd_handle;

int nbd_connect_uri(struct nbd_handle *h, const char *uri)
{
	int (*connect)(struct nbd_handle *, const char *) = dlsym(RTLD_NEXT, "nbd_connect_uri");
	int (*request)(struct nbd_handle *, bool) = dlsym(RTLD_DEFAULT, "nbd_set_request_structured_replies");
	int (*allow)(struct nbd_handle *, bool) = dlsym(RTLD_DEFAULT, "nbd_set_uri_allow_local_file");
	return request(h, false) == -1 || allow(h, true) == -1 ? -1 : connect(h, uri);
}

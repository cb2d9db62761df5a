// A planted bug: the driver never handles a deadline. Link with --wrap=tidings_handle_timeout.

#include <poll.h>

#include "tidings.h"

TidingsStatus __wrap_tidings_handle_timeout(TidingsClient *client, TidingsNow now) {
    (void)client, (void)now;
    poll(NULL, 0, 1); // The overdue deadline would make the loop spin.
    return TIDINGS_STATUS_OK;
}

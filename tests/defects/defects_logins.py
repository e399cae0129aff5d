"""The shares of maxclients, logins at a node that lags, and the Sentinel of tenants."""
from defects import defect

ADMISSION = "src/front/client/admission.c"
NEWS = "src/front/client/news.c"

defect("largest-holder-keeps-connections", "R860", "a full node refuses the login of a tenant without connections",
       (ADMISSION, "    if (!is_shared(clients) || hf_login_is_needed(l) ||\n",
        "    if (!is_shared(clients) || hf_login_is_needed(l) || $largest-holder-keeps-connections ||\n"),
       case="cluster/connections test_r860_the_largest_holder_pays_with_its_idlest_connection")

defect("strangers-count-as-default", "R860", "clients without a login use the share of the user default",
       (ADMISSION, "hf_login_is_needed(l) ? NULL : l->user);",
        "hf_login_is_needed(l) && !$strangers-count-as-default ? NULL : l->user);"),
       case="cluster/connections test_r860_clients_without_a_login_keep_nobody_out")

defect("lagging-node-judges-login", "R861", "a follower that lacks entries calls a new login wrong",
       (NEWS, "    if (status->users_index < l->news.index) {",
        "    if (status->users_index < l->news.index && !$lagging-node-judges-login) {"),
       case="cluster/login_lag test_r861_a_follower_that_lags_behind_its_leader")

defect("lagging-shard-judges-login", "R861", "a shard that lacks changes of shard 0 calls a new login wrong",
       (NEWS, "        if (hf_common_is_ahead(", "        if (!$lagging-shard-judges-login && hf_common_is_ahead("),
       case="cluster/login_lag test_r861_a_shard_that_lags_behind_shard_0")

defect("tenant-sees-the-term", "R862", "the Sentinel of a tenant reports the term of the node",
       ("src/front/local/sentinel_tenant.c", "    t->status.role = ",
        "    t->status.term = $tenant-sees-the-term ? own->term : 0;\n    t->status.role = "),
       case="cluster/sentinel test_r862_the_sentinel_of_a_tenant_shows_only_addresses")

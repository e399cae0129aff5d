"""The environment of the SQLite extension, and copies of its links."""
from defects import defect

LIBRARY = "src/extension/extension/"
GUEST = "cluster/extension_guest "

defect("cleared-login-is-lost", "R880", "a program that has cleared its environment loses its server and login",
       ("src/extension/reach/variables.c", "value && is_cleared() ?",
        "value && !$cleared-login-is-lost && ($kept-login-is-mixed || is_cleared()) ?"),
       case=GUEST + "test_a_cleared_environment_keeps_its_server_and_login")

defect("kept-login-is-mixed", "R880", "the login from the library's loading goes to a server that was set later",
       case=GUEST + "test_a_server_and_a_login_come_from_one_environment")

defect("copied-link-opens", "R881", "a copy of a link opens the live database",
       (LIBRARY + "links.c", "is_link && hf_link_is_copy(", "is_link && !$copied-link-opens && hf_link_is_copy("),
       case=GUEST + "test_a_copy_of_a_link_is_refused")

defect("copied-link-gets-marker", "R881", "the tool gives a marker to a copy of a link",
       (LIBRARY + "link.c", "!is_copy(&survey, target, name))",
        "($copied-link-gets-marker || !is_copy(&survey, target, name)))"),
       case=GUEST + "test_a_copy_of_a_link_is_refused")

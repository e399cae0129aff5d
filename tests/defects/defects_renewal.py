"""Renewed certificates."""
from defects import defect

NODE = "src/front/client/certificates.c"
CASE = "cluster/renewal "

defect("unfit-certificate-is-used", "R925", "a node takes a certificate that its peers refuse",
       (NODE, "if (!suits_nodes(t, next, t->why))",
        "if (!$unfit-certificate-is-used && !suits_nodes(t, next, t->why))"),
       case=CASE + "test_a_node_keeps_its_working_certificate")

defect("kept-certificate-is-ignored", "R926", "a node restarts with the files that it has refused",
       (NODE, "  kept = load_kept(s);", "  kept = $kept-certificate-is-ignored ? NULL : load_kept(s);"),
       case=CASE + "test_a_node_keeps_its_working_certificate")

defect("install-reverts-certificates", "R927", "the script install puts old certificates back",
       ("src/tool/setup/carry.c", "!hf_setup_keep_newer()",
        "!$install-reverts-certificates && !hf_setup_keep_newer()"),
       case=CASE + "test_install_keeps_newer_certificates")

defect("rotation-skips-machine", "R928", "a rotation continues although a machine does not trust the new CA",
       ("src/tool/setup/renew.c", "return n_failed == 0;", "return $rotation-skips-machine || n_failed == 0;"),
       case=CASE + "test_renewal_and_rotation_under_load")

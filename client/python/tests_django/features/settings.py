from settings import *  # noqa: F403
from settings import INSTALLED_APPS

INSTALLED_APPS += ["cloakroom.django"]
CLOAKROOM = {"purpose": "shop"}
TEST_RUNNER = "cloakroom.django.testing.Runner"
MIGRATION_MODULES = dict.fromkeys(["admin", "auth", "contenttypes", "sessions"])  # features has none

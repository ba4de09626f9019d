from settings import *  # noqa: F403
from settings import DATABASES, INSTALLED_APPS, MIDDLEWARE

INSTALLED_APPS += ["cloakroom.django"]
DATABASES["archive"] = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}
CLOAKROOM = {"purpose": "shop"}
TEST_RUNNER = "cloakroom.django.testing.Runner"
MIGRATION_MODULES = dict.fromkeys(["admin", "auth", "contenttypes", "sessions"])  # features has none

INSTALLED_APPS += ["allauth", "allauth.account"]
MIDDLEWARE += ["allauth.account.middleware.AccountMiddleware"]
MIGRATION_MODULES["account"] = None
ACCOUNT_LOGIN_METHODS = {"email", "username"}
SILENCED_SYSTEM_CHECKS = ["cloakroom.W004", "cloakroom.W005"]

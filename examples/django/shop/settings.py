import secrets
from os import environ

DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.sqlite3",
        "NAME": f"{environ['SHOP_DATA']}/shop.db",
        "OPTIONS": {"transaction_mode": "IMMEDIATE"},  # writers wait for each other instead of failing
    }
}
CLOAKROOM = {
    "addresses": environ["CLOAKROOM_ADDR"],
    "token": environ["CLOAKROOM_TOKEN"],
    "purpose": "shop",
    # In production, write the database's name literally, so that a staging copy cannot change real people.
    "database": DATABASES["default"]["NAME"],
}
TEST_RUNNER = "cloakroom.django.testing.Runner"

INSTALLED_APPS = ["django.contrib.auth", "django.contrib.contenttypes", "cloakroom.django", "shop"]
MIDDLEWARE = [
    "cloakroom.django.middleware.ActorMiddleware",
    "django.middleware.security.SecurityMiddleware",
    "django.middleware.clickjacking.XFrameOptionsMiddleware",
    "shop.middleware.NeverCache",
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.middleware.csrf.CsrfViewMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
    "shop.middleware.ExplainErrors",
]
TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates", "APP_DIRS": True}]
ROOT_URLCONF = "shop.urls"
AUTH_USER_MODEL = "shop.Customer"
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
ALLOWED_HOSTS = ["127.0.0.1", "localhost"]

# Sessions are in memory, and end with the process.
SESSION_ENGINE = "django.contrib.sessions.backends.cache"
SECRET_KEY = secrets.token_urlsafe()

LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {"stderr": {"class": "logging.StreamHandler"}},
    "root": {"handlers": ["stderr"]},
    "loggers": {"django.server": {"level": "CRITICAL"}},  # no line for each request
}

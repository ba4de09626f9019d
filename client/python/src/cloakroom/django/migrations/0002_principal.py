from django.db import migrations

from ._columns import ADD_COLUMNS


class Migration(migrations.Migration):
    dependencies = (("cloakroom", "0001_initial"),)

    operations = ADD_COLUMNS

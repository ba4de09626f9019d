from django.contrib.auth.models import AbstractUser
from django.core.serializers.json import DjangoJSONEncoder
from django.db import models

from cloakroom.django.models import PersonModel


class Customer(PersonModel, AbstractUser):
    cloakroom_fields = {  # noqa: RUF012
        **{name: name for name in ("username", "first_name", "last_name", "email", "phone", "address")},
        "born": "birth_date",
    }
    email = models.EmailField(unique=True, blank=True)
    phone = models.CharField(max_length=30, blank=True)
    born = models.DateField(null=True, blank=True)
    address = models.JSONField(null=True, blank=True)
    points = models.IntegerField(default=0)


class Member(Customer):
    level = models.IntegerField(default=1)


class Staff(Customer):
    class Meta:
        proxy = True

    def __str__(self):
        return f"{self.last_name} (staff)"


class Guest(PersonModel):
    cloakroom_fields = ("last_name",)
    last_name = models.CharField(max_length=50, default="Unknown", blank=True)
    host = models.ForeignKey(Customer, null=True, on_delete=models.CASCADE)

    class Meta:
        ordering = ("last_name",)

    def __str__(self):
        return self.last_name


class Order(models.Model):
    customer = models.ForeignKey(Customer, null=True, on_delete=models.CASCADE)
    guests = models.ManyToManyField(Guest, blank=True)

    def __str__(self):
        return f"Order of {self.customer}"


class Visit(models.Model):
    customer = models.ForeignKey(Customer, on_delete=models.CASCADE)
    reason = models.CharField(max_length=30)
    first = models.ForeignKey("self", null=True, blank=True, on_delete=models.CASCADE, related_name="later")

    def __str__(self):
        return f"{self.reason} for {self.customer.last_name}"


class _Trimming(models.query_utils.DeferredAttribute):
    def __set__(self, row, value):
        vars(row)[self.field.name] = value.strip()


class HookedField(models.CharField):
    descriptor_class = _Trimming

    def pre_save(self, row, add):
        setattr(row, self.name, getattr(row, self.name).upper())
        return super().pre_save(row, add)

    def get_prep_value(self, value):
        return value[::-1]

    def from_db_value(self, value, *_):
        return value[::-1]


class Twin(models.Model):
    """test_random.py compares the two models below."""

    email = models.EmailField(unique=True)
    last_name = models.CharField(max_length=30, blank=True)
    first_name = HookedField(max_length=30, blank=True)
    birth_date = models.DateField(null=True, blank=True)
    address = models.JSONField(null=True, blank=True, encoder=DjangoJSONEncoder)
    points = models.IntegerField(default=0)

    class Meta:
        abstract = True


class PlainTwin(Twin):
    pass


class PersonTwin(PersonModel, Twin):
    cloakroom_fields = ("email", "last_name", "first_name", "birth_date", "address")


class Contact(models.Model):
    """test_admin_search.py compares the two models below."""

    username = models.CharField(max_length=30, blank=True)
    first_name = models.CharField(max_length=30, blank=True)
    last_name = models.CharField(max_length=30, blank=True)
    email = models.EmailField(blank=True)
    phone = models.CharField(max_length=30, blank=True)
    birth_date = models.DateField(null=True, blank=True)
    company = models.CharField(max_length=30, blank=True)
    points = models.IntegerField(default=0)
    boss = models.ForeignKey("self", null=True, on_delete=models.CASCADE, related_name="staff")

    class Meta:
        abstract = True


class PlainContact(Contact):
    pass


class PersonContact(PersonModel, Contact):
    cloakroom_fields = ("username", "first_name", "last_name", "email", "phone", "birth_date")

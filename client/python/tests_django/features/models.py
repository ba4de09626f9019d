from django.contrib.auth.models import AbstractUser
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


class Order(models.Model):
    customer = models.ForeignKey(Customer, null=True, on_delete=models.CASCADE)
    guests = models.ManyToManyField(Guest, blank=True)

    def __str__(self):
        return f"Order of {self.customer}"
